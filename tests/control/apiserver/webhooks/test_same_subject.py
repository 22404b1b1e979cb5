"""A webhook whose certificate has the subject of its CA, and no key identifiers."""

import base64
import random
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address, ip_network

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.control.apiserver.webhooks.webhook_client import WebhookClient, WebhookFailed
from tests.control.apiserver.admission.dynamic.webhook_server import saying, webhook_server
from tests.control.apiserver.harness import scenario

CA = x509.BasicConstraints(ca=True, path_length=None)
LOOPBACK = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
FOR_CLIENTS = x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.CLIENT_AUTH])


def certificate(key, signer, extensions, days):
    name, now = x509.Name.from_rfc4514_string("CN=hook"), datetime.now(UTC)
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), x509.random_serial_number(), now - timedelta(9), now + timedelta(days)
    )
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    return builder.sign(signer, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


async def call(directory, *, extensions=(LOOPBACK,), days=1, ca_extensions=(CA,), ca_days=1, is_self_signed=False):
    async with webhook_server(directory) as server:
        server.handlers["/x"] = saying()
        key = serialization.load_pem_private_key((directory / "webhook.key").read_bytes(), None)
        ca_key = ec.generate_private_key(ec.SECP256R1())
        (directory / "new.crt").write_bytes(certificate(key, key if is_self_signed else ca_key, extensions, days))
        (directory / "new.crt").replace(directory / "webhook.crt")
        bundle = base64.b64encode(certificate(ca_key, ca_key, ca_extensions, ca_days)).decode()
        client = WebhookClient(None, rng=random.Random(1))
        try:
            await client.post(server.config("/x") | {"caBundle": bundle}, b'{"request": {"uid": "u"}}', timeout_s=60)
        finally:
            await client.close()
        return server.reviews


@scenario
async def test_the_webhook_is_called_once(tmp_path):
    assert len(await call(tmp_path)) == 1


FLAWS = {
    "not signed by the CA": {"is_self_signed": True},
    "another host": {"extensions": [x509.SubjectAlternativeName([x509.DNSName("other.example")])]},
    "expired": {"days": -1},
    "only for clients": {"extensions": [LOOPBACK, FOR_CLIENTS]},
    "expired CA": {"ca_days": -1},
    "signer is no CA": {"ca_extensions": [x509.BasicConstraints(ca=False, path_length=None)]},
    "CA only for clients": {"ca_extensions": [CA, FOR_CLIENTS]},
    "CA for other names": {
        "ca_extensions": [CA, x509.NameConstraints([x509.IPAddress(ip_network("10.0.0.0/8"))], None)]
    },
}


@pytest.mark.parametrize("flaw", FLAWS)
@scenario
async def test_a_flawed_certificate_is_refused(tmp_path, flaw):
    with pytest.raises(WebhookFailed, match="failed to verify certificate"):
        await call(tmp_path, **FLAWS[flaw])
