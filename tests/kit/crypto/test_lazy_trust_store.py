"""The machine's authorities, read late. In a process of its own: this one has imported aiohttp already."""

import subprocess
from pathlib import Path

import pytest

from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.process.python_command import PYTHON

CODE = """
import ssl
from minik8s.kit.crypto.lazy_trust_store import import_aiohttp_with_lazy_ca_load

import_aiohttp_with_lazy_ca_load()
from aiohttp import connector

context = connector._SSL_CONTEXT_VERIFIED
print(len(context.get_ca_certs()))
context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="a.example")
print(len(context.get_ca_certs()), len(ssl.create_default_context().get_ca_certs()))
"""


@pytest.mark.long
def test_aiohttp_loads_the_system_ca_certificates_only_at_the_first_connection(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(CertificateAuthority(tmp_path).cert_file))
    assert subprocess.check_output([*PYTHON, "-c", CODE], text=True).split() == ["0", "1", "1"]
