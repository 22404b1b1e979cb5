"""The program `minik8s` in other environments."""

import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.long
def test_kubectl_reads_and_prints_utf8_in_any_locale(tmp_path: Path) -> None:
    environment = os.environ | {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    config = tmp_path / "config"
    kubectl = [Path(sys.executable).with_name("minik8s"), "kubectl", "--kubeconfig", config, "config"]
    subprocess.run([*kubectl, "set-context", "zoë".encode()], env=environment, check=True)
    assert subprocess.check_output([*kubectl, "get-contexts", "-o", "name"], env=environment) == "zoë\n".encode()


@pytest.mark.long
def test_ctrl_c_during_the_imports_prints_no_traceback(tmp_path: Path) -> None:
    (tmp_path / "click.py").write_text("raise KeyboardInterrupt")
    line = [Path(sys.executable).with_name("minik8s"), "status"]
    done = subprocess.run(line, env=os.environ | {"PYTHONPATH": str(tmp_path)}, capture_output=True, text=True)
    assert (done.returncode, done.stderr.strip()) == (1, "Aborted!")
