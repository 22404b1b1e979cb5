"""The files with which a client or server proves who it is.

They are apart from `tls`, so that a command which only passes them on does not load the library for certificates.
"""

from pathlib import Path

import msgspec


class Identity(msgspec.Struct, frozen=True):
    """The paths of a certificate, its private key, and the CA certificate that verifies peers."""

    cert_file: Path
    key_file: Path
    ca_file: Path

    def read(self) -> tuple[bytes, bytes, bytes]:
        """Returns the certificate, key and CA certificate as PEM bytes. Raises OSError."""
        return self.cert_file.read_bytes(), self.key_file.read_bytes(), self.ca_file.read_bytes()

    def stamp(self) -> tuple[int, int]:
        """Returns a value that changes when the certificate file is replaced. Raises OSError."""
        status = self.cert_file.stat()
        return status.st_ino, status.st_mtime_ns
