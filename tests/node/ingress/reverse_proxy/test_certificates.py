"""Certificates from Secrets: which can be used."""

import base64
from pathlib import Path

from cryptography.hazmat.primitives import serialization

from minik8s.api.core_v1 import Secret
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.node.ingress.reverse_proxy.certificates import HostCertificates


def secret(certificate: bytes, key: bytes) -> Secret:
    data = {"tls.crt": certificate, "tls.key": key}
    return Secret(data={name: base64.b64encode(pem).decode() for name, pem in data.items()})


def test_encrypted_key_is_skipped_without_a_password_prompt(tmp_path: Path):
    certificate, key, _ = CertificateAuthority(tmp_path, "ca").issue("web", user="web", hosts=["web.example"]).read()
    locked = serialization.load_pem_private_key(key, None).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"password"),
    )
    secrets = {"default/locked": secret(certificate, locked), "default/open": secret(certificate, key)}
    assert list(HostCertificates(lambda host: None).update(secrets)) == ["default/open"]
