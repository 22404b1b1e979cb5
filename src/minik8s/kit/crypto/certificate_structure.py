"""Reads the parts of a certificate about which `cryptography.x509` is stricter than Kubernetes. Pure.

That package has deprecated the serial number 0, which several public CAs have, and it reads all extensions or none.
The classes describe a certificate as far as RFC 5280 is needed for those two.
"""

from typing import Annotated

from cryptography import x509
from cryptography.hazmat import asn1


@asn1.sequence
class _Extension:
    oid: x509.ObjectIdentifier
    is_critical: Annotated[bool, asn1.Default(False)]
    value: bytes


@asn1.sequence
class _BasicConstraints:
    is_ca: Annotated[bool, asn1.Default(False)]
    path_length: int | None


@asn1.sequence
class _SignedPart:
    version: Annotated[int, asn1.Explicit(0), asn1.Default(0)]
    serial_number: int
    algorithm: asn1.TLV
    issuer: asn1.TLV
    validity: asn1.TLV
    subject: asn1.TLV
    public_key: asn1.TLV
    issuer_id: Annotated[asn1.BitString | None, asn1.Implicit(1)]
    subject_id: Annotated[asn1.BitString | None, asn1.Implicit(2)]
    extensions: Annotated[list[_Extension] | None, asn1.Explicit(3)]


@asn1.sequence
class _Certificate:
    signed: _SignedPart
    algorithm: asn1.TLV
    signature: asn1.BitString


def load_fields(der: bytes) -> x509.Certificate | None:
    """Returns the fields of a certificate; None if it is malformed, or has a negative serial number.

    The result has the serial number 1 in place of 0. So use `der` to compare, verify or copy a certificate.
    """
    try:
        certificate = asn1.decode_der(_Certificate, der)
        if certificate.signed.serial_number < 0:
            return None
        certificate.signed.serial_number = certificate.signed.serial_number or 1
        return x509.load_der_x509_certificate(asn1.encode_der(certificate))
    except ValueError, x509.InvalidVersion:
        return None


def has_ca_bit(der: bytes) -> bool:
    """Whether a certificate has well-formed basic constraints that make it a CA."""
    try:
        extensions = asn1.decode_der(_Certificate, der).signed.extensions or []
        values = (each.value for each in extensions if each.oid == x509.BasicConstraints.oid)
        return any(asn1.decode_der(_BasicConstraints, value).is_ca for value in values)
    except ValueError:
        return False
