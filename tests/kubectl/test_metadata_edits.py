"""What `kubectl label` and `kubectl annotate` print."""

import json

import pytest

from tests.kubectl.server import Server, run


def test_only_a_missing_label_is_mentioned(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(server, "annotate", "configmap/a", "absent-", "-ojson") == 0
    assert json.loads(capsys.readouterr().out)["kind"] == "ConfigMap"
    assert run(server, "label", "configmap/a", "absent-") == 0
    assert capsys.readouterr().out.startswith('label "absent" not found.\n')
