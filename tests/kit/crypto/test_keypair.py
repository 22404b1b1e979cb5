"""Pairs of certificate and key, and what is wrong with them."""

from minik8s.kit.crypto.keypair import key_pair_error
from minik8s.kit.crypto.tls import CertificateAuthority


def test_key_pair_matches_or_the_mismatch_is_reported(tmp_path):
    authority = CertificateAuthority(tmp_path)
    (certificate, key, _), (_, other, _) = (authority.issue(name, user=name).read() for name in "ab")
    assert key_pair_error(certificate, key) == ""
    assert key_pair_error(certificate, other) == "tls: private key does not match public key"
    assert key_pair_error(b"", key) == "tls: failed to find any PEM data in certificate input"
    assert key_pair_error(certificate, b"") == "tls: failed to find any PEM data in key input"
    assert "PEM inputs may have been switched" in key_pair_error(key, certificate)
    assert key_pair_error(certificate, certificate).startswith("tls: found a certificate rather than a key")
    stand_in = b"-----BEGIN CERTIFICATE-----\n<your certificate>\n-----END CERTIFICATE-----\n"
    assert key_pair_error(stand_in, key) == "tls: failed to find any PEM data in certificate input"
    assert key_pair_error(stand_in + certificate, key) == ""
    assert key_pair_error(certificate.replace(b"-----\n", b"-----\nFrom: me\n\n", 1), key) == ""
    assert key_pair_error(certificate.replace(b"\n", b"\n  ").replace(b"  -----", b"-----"), key) == ""
    broken = certificate.replace(certificate[60:80], b"A" * 20)
    assert key_pair_error(broken, key) == "x509: malformed certificate"
