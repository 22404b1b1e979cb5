"""Splits a text into its PEM blocks, so that each can be judged by itself. Pure.

As in Go, text between blocks is ignored, and so is a block whose content is not Base64.
"""

import base64
import binascii
import re
import ssl
from typing import NamedTuple

lazy from cryptography import x509

lazy from minik8s.kit.crypto import certificate_structure

CERTIFICATE = "CERTIFICATE"

# The content has no dashes in a row, so a text with many unfinished blocks takes linear time.
_BLOCK = re.compile(
    r"^-----BEGIN ([^-\n]*)-----[ \t\r]*\n((?:(?!-----).)*+)-----END \1-----[ \t\r]*$", re.MULTILINE | re.DOTALL
)
_HEADERS = re.compile(r"(?:[^:\n]*+:[^\n]*+\n)*+")
_SPACE = re.compile(r"[ \t\r\n]")


class PemBlock(NamedTuple):
    """One block, such as a certificate or a key."""

    label: str
    has_headers: bool  # lines such as `Proc-Type: 4,ENCRYPTED`
    der: bytes

    def certificate(self) -> x509.Certificate | None:
        """Returns the fields of the certificate in the block, but for a serial number 0; None if it has none."""
        return certificate_structure.load_fields(self.der)

    def is_ca(self) -> bool:
        """Whether the block is a certificate with the CA bit."""
        return certificate_structure.has_ca_bit(self.der)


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
