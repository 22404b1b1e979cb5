"""Default servers for API groups without an APIService, or while the server of the APIService is not available.

This serves the metrics API without objects in the cluster: an installed metrics-server has no name conflicts, and
metrics are available until it is ready.
"""

import ssl
from pathlib import Path

import msgspec

from minik8s.kit.crypto.tls import context_trusting_ca


class DefaultBackend(msgspec.Struct, frozen=True):
    """The address and the CA of a default server for an API group."""

    host: str
    port: int
    server_name: str  # in its certificate
    ca_file: Path

    def build_tls_context(self) -> ssl.SSLContext:
        """Returns a TLS context that only trusts this CA. Raises OSError."""
        return context_trusting_ca(cafile=str(self.ca_file))
