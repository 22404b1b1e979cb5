"""A client's certificate."""

from pathlib import Path

import pytest

from minik8s.kit.crypto.tls import CertificateAuthority


@pytest.fixture(scope="package")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """It names the user `me` of the groups `system:masters` and `b`."""
    directory: Path = tmp_path_factory.mktemp("ca")
    return CertificateAuthority(directory).issue("me", user="me", groups=["system:masters", "b"]).cert_file.read_bytes()
