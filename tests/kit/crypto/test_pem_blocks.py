"""Certificates are read as Go reads them, also those that `cryptography` has deprecated."""

import ssl
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding

from minik8s.kit.crypto.pem_blocks import canonical_certificates, pem_blocks
from tests.helpers.pod_certificates import certificate

ROOT = certificate("root")
_VERSION = bytes.fromhex("a003020102")


def with_serial(number: int) -> str:
    serial = number.to_bytes(signed=True)
    der = ssl.PEM_cert_to_DER_cert(ROOT)
    return ssl.DER_cert_to_PEM_cert(der.replace(_VERSION + b"\x02\x01\x01", _VERSION + b"\x02\x01" + serial, 1))


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(("number", "is_valid"), [(127, True), (0, True), (-1, False), (-128, False)])
def test_serial_number_may_be_zero_but_not_negative(number: int, is_valid: bool) -> None:
    (block,) = pem_blocks(with_serial(number))
    assert (block.certificate() is not None) == is_valid


@pytest.mark.filterwarnings("error")
def test_certificates_are_copied_unchanged_whatever_their_serial_numbers() -> None:
    certificates = [with_serial(0), with_serial(-1), ROOT]
    assert canonical_certificates("# roots\n".join(certificates).replace("\n", "\r\n")) == certificates


def test_block_that_is_not_base64_is_ignored() -> None:
    assert pem_blocks(ROOT.replace("\nM", "\n!", 1) + ROOT) == pem_blocks(ROOT)


def test_files_that_were_joined_without_a_line_break_have_no_block() -> None:
    assert pem_blocks(ROOT.rstrip() + ROOT) == []
    assert pem_blocks(ROOT.rstrip()) == pem_blocks(ROOT)


CA = x509.BasicConstraints(ca=True, path_length=3)
ISSUER_WITH_SERIAL_ZERO = x509.AuthorityKeyIdentifier(b"key", [x509.DNSName("ca.example")], 0)
ONLY_ENCIPHER = x509.UnrecognizedExtension(x509.ExtensionOID.KEY_USAGE, bytes.fromhex("03020005"))
MANY_NAMES = x509.SubjectAlternativeName([x509.DNSName("ca.example")] * 40)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    ("extensions", "is_ca"),
    [
        ([ISSUER_WITH_SERIAL_ZERO, CA], True),
        ([CA, ONLY_ENCIPHER], True),
        ([MANY_NAMES, CA], True),
        ([x509.BasicConstraints(ca=False, path_length=None)], False),
        ([MANY_NAMES], False),
        ([], False),
    ],
)
def test_ca_bit_is_read_whatever_the_other_extensions_are(extensions: list[x509.ExtensionType], is_ca: bool) -> None:
    key = ed25519.Ed25519PrivateKey.generate()
    name = x509.Name.from_rfc4514_string("CN=root")
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now, now)
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    (block,) = pem_blocks(builder.sign(key, None).public_bytes(Encoding.PEM).decode())
    assert block.certificate() is not None
    assert block.is_ca() == is_ca
