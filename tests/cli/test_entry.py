"""The program `minik8s` in other environments."""

import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.slow
def test_kubectl_reads_and_prints_utf8_in_any_locale(tmp_path: Path) -> None:
    environment = os.environ | {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    config = tmp_path / "config"
    kubectl = [Path(sys.executable).with_name("minik8s"), "kubectl", "--kubeconfig", config, "config"]
    subprocess.run([*kubectl, "set-context", "zoë".encode()], env=environment, check=True)
    assert subprocess.check_output([*kubectl, "get-contexts", "-o", "name"], env=environment) == "zoë\n".encode()
