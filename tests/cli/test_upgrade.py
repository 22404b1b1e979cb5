"""What `minik8s upgrade` says before it replaces a component."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.upgrade import command
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import wanted

ENCRYPTED = {"aesgcm": {"keys": [{"name": "a", "secret": "YWFhYWFhYWFhYWFhYWFhYQ=="}]}}


@pytest.mark.parametrize(
    ("resource", "provider", "is_warned"),
    [
        ("*.*", ENCRYPTED, True),
        ("*.example.com", ENCRYPTED, True),
        ("*.apps", ENCRYPTED, False),
        ("widgets.example.com", ENCRYPTED, False),
        ("*.*", {"identity": {}}, False),
    ],
)
def test_wildcard_that_encrypts_custom_objects_gets_a_warning(
    resource: str, provider: dict, is_warned: bool, tmp_path: Path
) -> None:
    file = tmp_path / "encryption.json"
    file.write_text(json.dumps({"resources": [{"resources": [resource], "providers": [provider]}]}))
    resolve_settings(tmp_path / "a", wanted(extra_config={"apiserver.encryption-provider-config": str(file)}))
    done = CliRunner().invoke(command, ["--name", "a", "--data-dir", str(tmp_path)])
    assert "is not running" in done.output
    assert (f"encrypts {resource}. An API server of release 0.3.0" in done.output) == is_warned
