"""What `kubectl diff` shows, and how it tells differences from failures."""

import json
from pathlib import Path

import pytest

from tests.kubectl.server import PLACE, Server, run


def test_diff_masks_secret_values_but_shows_which_keys_changed(
    server: Server, file: Path, capfd: pytest.CaptureFixture[str]
):
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s", "namespace": "default"}}
    server.objects["/api/v1/namespaces/default/secrets/s"] = secret | {"data": {"same": "b2xk", "other": "b2xk"}}
    file.write_text(json.dumps(secret | {"data": {"same": "b2xk", "other": "bmV3", "more": "bmV3"}}))
    assert run(server, "diff", "--server-side", "-f", str(file)) == 1
    output = capfd.readouterr().out
    assert "-  other: '*** (before)'\n+  more: '***'\n+  other: '*** (after)'\n   same: '***'\n" in output
    assert not {"b2xk", "bmV3"} & set(output.split())


def test_diff_exit_code_distinguishes_errors_from_differences(server: Server, file: Path):
    file.write_text(json.dumps(server.objects[f"{PLACE}/a"]))
    assert run(server, "diff", "--server-side", "-f", str(file)) == 0
    assert run(server, "diff", "-f", "missing") == 2
    assert run(server, "diff", "-f", str(file), "-s", "http://127.0.0.1:1") == 2
