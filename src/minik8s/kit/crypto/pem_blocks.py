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
_BLOCK = re.compile(
    r"^-----BEGIN ([^-\n]*)-----[ \t\r]*\n((?:(?!-----).)*+)-----END \1-----[ \t\r]*$", re.MULTILINE | re.DOTALL
)
_HEADERS = re.compile(r"(?:[^:\n]*+:[^\n]*+\n)*+")
_SPACE = re.compile(r"[ \t\r\n]")
# A certificate begins with the heads of two sequences, an optional version, and the serial number.
_SERIAL = re.compile(
    rb"(?:\x30(?:[\x00-\x7f]|\x81.|\x82..|\x83...)){2}(?:\xa0\x03...)?\x02(?P<size>.)(?P<first>.)", re.S
)

_EXTENSIONS_TAG = 0xA3
_BASIC_CONSTRAINTS = b"\x06\x03\x55\x1d\x13"
_CA_IS_TRUE = re.compile(rb"\x04.\x30.\x01\x01\xff", re.DOTALL)  # a string with a sequence that begins with true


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
            return x509.load_der_x509_certificate(der)
        except ValueError, x509.InvalidVersion:
            return None

    def is_ca(self) -> bool:
        """Whether the certificate has the CA bit. Call it only if `certificate` returns one.

        `cryptography` reads all extensions or none. It refuses some that Go accepts, and warns about the serial number
        0 in that of the issuer.
        """
        last_field = _der_members(_der_members(self.der)[0])[-1]  # of the signed part
        if last_field[0] != _EXTENSIONS_TAG:
            return False
        (extensions,) = _der_members(last_field)
        for extension in _der_members(extensions):
            oid, *_, value = _der_members(extension)
            if oid == _BASIC_CONSTRAINTS:
                return _CA_IS_TRUE.match(value) is not None
        return False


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


def _der_members(value: bytes) -> list[bytes]:
    """Returns the encoded members of a valid sequence in DER."""
    members = []
    start, end = _der_content_span(value, 0)
    while start < end:
        _, following = _der_content_span(value, start)
        members.append(value[start:following])
        start = following
    return members


def _der_content_span(der: bytes, offset: int) -> tuple[int, int]:
    """Returns where the content of the value at `offset` begins and ends. It follows a tag and its length."""
    start = offset + 2
    length = der[offset + 1]
    if length >= 0x80:  # The other bits count the bytes of the length.
        start += length - 0x80
        length = int.from_bytes(der[offset + 2 : start])
    return start, start + length
