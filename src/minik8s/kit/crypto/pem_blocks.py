"""Splits a text into its PEM blocks, so that each can be judged by itself. Pure.

As in Go, text between blocks is ignored, and so is a block whose content is not Base64.
"""

import base64
import binascii
import re
import ssl
from typing import NamedTuple

lazy from cryptography import x509

CERTIFICATE = "CERTIFICATE"

# The content has no dashes in a row, so a text with many unfinished blocks takes linear time.
_BLOCK = re.compile(r"^-----BEGIN ([^-\n]*)-----[ \t\r]*\n((?:(?!-----).)*+)-----END \1-----", re.MULTILINE | re.DOTALL)
_HEADERS = re.compile(r"(?:[^:\n]*+:[^\n]*+\n)*+")
_SPACE = re.compile(r"[ \t\r\n]")
# A certificate begins with the heads of two sequences, an optional version, and the serial number.
_SERIAL = re.compile(
    rb"(?:\x30(?:[\x00-\x7f]|\x81.|\x82..|\x83...)){2}(?:\xa0\x03...)?\x02(?P<size>.)(?P<first>.)", re.S
)


class PemBlock(NamedTuple):
    """One block, such as a certificate or a key."""

    label: str
    has_headers: bool  # lines such as `Proc-Type: 4,ENCRYPTED`
    der: bytes

    def certificate(self) -> x509.Certificate | None:
        """Returns the fields of the certificate in the block; None if it has something else.

        Kubernetes refuses a negative serial number, but accepts 0, which several public CAs have. As `cryptography` has
        deprecated that number, the result has 1 in its place. So use `der` to compare, verify or copy a certificate.
        """
        serial = _SERIAL.match(self.der)
        if serial is None or serial["first"] >= b"\x80":
            return None
        der = self.der
        if (serial["size"], serial["first"]) == (b"\x01", b"\x00"):
            der = der[: serial.start("first")] + b"\x01" + der[serial.end() :]
        try:
            certificate = x509.load_der_x509_certificate(der)
            _ = certificate.extensions  # They are parsed on first use.
        except ValueError, x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType:
            return None
        return certificate


def pem_blocks(text: str) -> list[PemBlock]:
    """Returns the blocks of a text in their order."""
    blocks = []
    for label, content in _BLOCK.findall(text):
        encoded = _HEADERS.sub("", content, count=1)
        try:
            der = base64.b64decode(_SPACE.sub("", encoded).encode(), validate=True)
        except binascii.Error:
            continue
        blocks.append(PemBlock(label, has_headers=encoded != content, der=der))
    return blocks


def canonical_certificates(text: str) -> list[str]:
    """Returns the PEM of each certificate in a text, without headers, and with lines of the usual length.

    It does not parse them, so none that the API server has accepted is left out.
    """
    return [ssl.DER_cert_to_PEM_cert(block.der) for block in pem_blocks(text) if block.label == CERTIFICATE]
