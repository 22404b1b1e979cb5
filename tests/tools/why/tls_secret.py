"""A Secret with a certificate that the ingress controller accepts, so that it has nothing to warn of."""

import base64
from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from tests.tools.why.manifests import manifest


def tls_secret(name: str, host: str = "*.example.com") -> str:
    """Returns its manifest."""
    certificate_pem, key_pem = certificate_and_key(host)
    data = f"tls.crt: {base64.b64encode(certificate_pem).decode()}, tls.key: {base64.b64encode(key_pem).decode()}"
    return manifest("Secret", name, f"type: kubernetes.io/tls, data: {{{data}}}")


def certificate_and_key(host: str = "*.example.com") -> tuple[bytes, bytes]:
    """Returns both as PEM. They are always the same, as a random text could contain the placeholder NS."""
    key = Ed25519PrivateKey.from_private_bytes(bytes(32))
    subject = x509.Name.from_rfc4514_string("CN=example.com")
    validity = datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), 1, *validity)
    hosts = x509.SubjectAlternativeName([x509.DNSName(host)])
    certificate = builder.add_extension(hosts, critical=False).sign(key, None)
    certificate_pem = certificate.public_bytes(serialization.Encoding.PEM)
    key_pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return certificate_pem, key_pem
