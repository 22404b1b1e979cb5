"""Creates the key and the certificate that a Certificate of cert-manager describes, with its defaults."""

import datetime
import hashlib
import ipaddress
import json
from pathlib import Path
from typing import Any, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from minik8s.api.documents import Document
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.linux.durable_files import write_private_file

_PrivateKey = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey
_CURVES = {256: ec.SECP256R1(), 384: ec.SECP384R1(), 521: ec.SECP521R1()}
_SUBJECT = {
    "countries": NameOID.COUNTRY_NAME,
    "provinces": NameOID.STATE_OR_PROVINCE_NAME,
    "localities": NameOID.LOCALITY_NAME,
    "organizations": NameOID.ORGANIZATION_NAME,
    "organizationalUnits": NameOID.ORGANIZATIONAL_UNIT_NAME,
}
_USAGES = {"server auth": ExtendedKeyUsageOID.SERVER_AUTH, "client auth": ExtendedKeyUsageOID.CLIENT_AUTH}
_VALID = datetime.timedelta(days=365)
"""Nothing renews a certificate, so its `duration` does not count."""
_COMMON_NAME_CHARS_MAX = 64  # X.509's limit


class IssuedCertificate(NamedTuple):
    """The content of a Certificate's Secret, as PEM."""

    certificate: bytes
    key: bytes
    ca: bytes


def issue_certificate(
    directory: Path, name: str, spec: Document, signer: IssuedCertificate | None
) -> IssuedCertificate:
    """Issue a certificate, or return the one that the directory keeps. Raises ValueError, TypeError, OSError.

    Without a signer, a CA signs itself, and any other certificate is signed by the directory's own CA.
    """
    authority = CertificateAuthority(directory, "webhook-ca")
    if not (signer or spec.get("isCA")):
        ca_pem = authority.cert_file.read_bytes()
        signer = IssuedCertificate(ca_pem, authority.key_file.read_bytes(), ca_pem)

    # The file is named after all that the certificate depends on, so a changed request gets a new one.
    request = json.dumps([name, spec, signer and signer.certificate.decode()], sort_keys=True)
    file = directory / f"{hashlib.sha256(request.encode()).hexdigest()[:16]}.json"
    if not file.exists():
        issued = _sign(name, spec, signer)
        write_private_file(file, json.dumps([pem.decode() for pem in issued]).encode())
    return IssuedCertificate(*(text.encode() for text in json.loads(file.read_bytes())))


def _sign(name: str, spec: Document, signer: IssuedCertificate | None) -> IssuedCertificate:
    options = spec.get("privateKey") or {}
    is_ca = bool(spec.get("isCA"))
    key = _new_key(options)
    subject = _subject(spec, name if is_ca else "")
    signing_key: Any = serialization.load_pem_private_key(signer.key, None) if signer else key
    now = datetime.datetime.now(datetime.UTC)
    builder = x509.CertificateBuilder(
        issuer_name=x509.load_pem_x509_certificate(signer.certificate).subject if signer else subject,
        subject_name=subject,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now - datetime.timedelta(hours=1),
        not_valid_after=now + _VALID,
    )
    for extension, is_critical in _extensions(spec, key, signing_key, has_subject=bool(subject)):
        builder = builder.add_extension(extension, critical=is_critical)

    # Ed25519 has its own fixed hash function.
    digest = None if isinstance(signing_key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    pem = builder.sign(signing_key, digest).public_bytes(serialization.Encoding.PEM)
    intermediates = signer.certificate if signer and signer.certificate != signer.ca else b""
    return IssuedCertificate(pem + intermediates, _encode_key(key, options), signer.ca if signer else pem)


def _extensions(
    spec: Document, key: _PrivateKey, signing_key: _PrivateKey, *, has_subject: bool
) -> list[tuple[x509.ExtensionType, bool]]:
    """Return the extensions of a certificate, each with whether it is critical."""
    is_ca = bool(spec.get("isCA"))
    key_usage = x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=True,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_ca,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    extensions: list[tuple[x509.ExtensionType, bool]] = [
        (x509.BasicConstraints(ca=is_ca, path_length=None), True),
        (key_usage, True),
        (x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False),
        (x509.AuthorityKeyIdentifier.from_issuer_public_key(signing_key.public_key()), False),
    ]
    if names := _alternative_names(spec):
        # Without a subject, these names alone identify the certificate, so the extension is critical.
        extensions.append((x509.SubjectAlternativeName(names), not has_subject))
    if usages := [oid for usage, oid in _USAGES.items() if usage in (spec.get("usages") or ())]:
        extensions.append((x509.ExtendedKeyUsage(usages), False))
    return extensions


def _encode_key(key: _PrivateKey, options: Document) -> bytes:
    is_pkcs8 = options.get("encoding") == "PKCS8" or isinstance(key, ed25519.Ed25519PrivateKey)
    key_format = serialization.PrivateFormat.PKCS8 if is_pkcs8 else serialization.PrivateFormat.TraditionalOpenSSL
    return key.private_bytes(serialization.Encoding.PEM, key_format, serialization.NoEncryption())


def _new_key(options: Document) -> _PrivateKey:
    algorithm = options.get("algorithm") or "RSA"
    size = options.get("size")
    if algorithm == "RSA":
        return rsa.generate_private_key(public_exponent=65537, key_size=size or 2048)
    if algorithm == "ECDSA" and (size or 256) in _CURVES:
        return ec.generate_private_key(_CURVES[size or 256])
    if algorithm == "Ed25519":
        return ed25519.Ed25519PrivateKey.generate()
    raise ValueError(f"cert-manager does not support the privateKey {options}")


def _subject(spec: Document, default_name: str) -> x509.Name:
    """Return the subject of a certificate. `default_name` is its common name if the spec has no part of a subject."""
    if literal := spec.get("literalSubject"):
        return x509.Name.from_rfc4514_string(literal)
    subject = spec.get("subject") or {}
    parts = [(oid, value) for field, oid in _SUBJECT.items() for value in subject.get(field) or ()]
    common_name = spec.get("commonName")
    if not common_name and not parts:
        common_name = default_name[:_COMMON_NAME_CHARS_MAX]
    if common_name:
        parts.append((NameOID.COMMON_NAME, common_name))
    return x509.Name([x509.NameAttribute(oid, value) for oid, value in parts])


def _alternative_names(spec: Document) -> list[x509.GeneralName]:
    return [
        *map(x509.DNSName, spec.get("dnsNames") or ()),
        *(x509.IPAddress(ipaddress.ip_address(address)) for address in spec.get("ipAddresses") or ()),
        *map(x509.UniformResourceIdentifier, spec.get("uris") or ()),
        *map(x509.RFC822Name, spec.get("emailAddresses") or ()),
    ]
