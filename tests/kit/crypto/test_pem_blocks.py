"""Certificates are read as Go reads them, also those that `cryptography` has deprecated."""

import ssl

import pytest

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
