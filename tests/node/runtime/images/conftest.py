"""The registries of these tests have CAs of their own."""

import os

import pytest


@pytest.fixture(autouse=True)
def no_system_ca_bundle(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each pull would spend a tenth of a second on parsing the bundle."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
