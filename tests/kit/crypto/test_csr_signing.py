"""What certificates are signed for, and with what."""

import base64
import datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.x509.oid import NameOID

from minik8s.control.apiserver.authn.certificates import parse_certificate_subject
from minik8s.kit.crypto.csr_signing import InvalidCsr, Signer, parse_and_verify_csr
from minik8s.kit.crypto.tls import CertificateAuthority
from tests.kit.signing_requests import KEY, asked


def test_signed_certificates_are_no_cas_and_expire_with_their_ca(tmp_path):
    authority = CertificateAuthority(tmp_path)
    signer = Signer(authority.cert_file.read_bytes(), authority.key_file.read_bytes())
    now = datetime.datetime.now(datetime.UTC).timestamp()
    usages = ["cert sign", "decipher only", "client auth"]
    pem = signer.sign(asked(x509.DNSName("a.b")), usages=usages, lifetime_s=1e9, now_s=now)
    made, ca = x509.load_pem_x509_certificate(pem), x509.load_pem_x509_certificate(authority.cert_file.read_bytes())
    made.verify_directly_issued_by(ca)
    assert made.not_valid_after_utc == ca.not_valid_after_utc
    assert not made.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    names = made.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert names.get_values_for_type(x509.DNSName) == ["a.b"]


def test_certificate_from_a_csr_with_two_common_names_authenticates_as_the_last_one(tmp_path):
    names = [x509.NameAttribute(NameOID.COMMON_NAME, name) for name in ("system:kube-controller-manager", "eve")]
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(names)).sign(KEY, hashes.SHA256())
    authority = CertificateAuthority(tmp_path)
    signer = Signer(authority.cert_file.read_bytes(), authority.key_file.read_bytes())
    now_s = datetime.datetime.now(datetime.UTC).timestamp()
    assert (
        parse_certificate_subject(signer.sign(request, usages=["client auth"], lifetime_s=60, now_s=now_s)).user.name
        == "eve"
    )


def test_csr_with_an_invalid_signature_is_rejected():
    der = bytearray(asked().public_bytes(serialization.Encoding.DER))
    der[der.index(b"eve")] ^= 1
    forged = b"-----BEGIN CERTIFICATE REQUEST-----\n%b-----END CERTIFICATE REQUEST-----\n"
    for pem in (forged % base64.encodebytes(bytes(der)), forged % b"", b"x"):
        with pytest.raises(InvalidCsr):
            parse_and_verify_csr(pem)


def test_issued_subject_has_one_common_name_and_no_uid(tmp_path):
    subject = x509.Name.from_rfc4514_string("CN=eve,1.3.6.1.4.1.57683.2=7,OU=c,O=b,O=a,CN=somebody-else")
    request = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(KEY, hashes.SHA256())
    authority = CertificateAuthority(tmp_path)
    signer = Signer(authority.cert_file.read_bytes(), authority.key_file.read_bytes())
    pem = signer.sign(request, usages=["client auth"], lifetime_s=60, now_s=1e9)
    assert x509.load_pem_x509_certificate(pem).subject.rfc4514_string() == "CN=eve,OU=c,O=b,O=a"
