"""What the Actions and scripts/prepare-ci ask of a runner. Each program that could change the machine is a stand-in."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.ci.workflows import ACTION, KIND_ACTION, MACHINE_STAND_INS, action_command
from tests.e2e.harness import ROOT

_PYTHON = """echo "python3 $*" >>~/work/changes
case "$*" in
*doctor) echo "a report"; test ! -e ~/broken;;
*envtest*) echo ~/programs;;
"-m venv "*) mkdir -p "$3/bin"; cp "$0" "$3/bin/python";;
esac"""
_STAND_INS = MACHINE_STAND_INS | {
    "python3": _PYTHON,
    "id": 'if [ "$1" = -u ]; then echo 54321; else echo new-runner; fi',
    **dict.fromkeys(("runc", "nft", "conntrack", "ip", "newuidmap", "kubectl"), ""),
}


@pytest.fixture
def home(tmp_path: Path) -> Path:
    (tmp_path / "work").mkdir()
    (tmp_path / "work/changes").touch()
    programs = tmp_path / "bin"
    programs.mkdir()
    for name, script in _STAND_INS.items():
        (programs / name).write_text(f"#!/bin/bash\n{script}\n")
        (programs / name).chmod(0o755)
    for name in ("env", "bash", "dirname", "grep", "awk", "mkdir", "cp", "chmod"):
        (programs / name).symlink_to(str(shutil.which(name)))
    (tmp_path / "programs").mkdir()
    (tmp_path / "programs/kind").write_text('#!/bin/bash\nIFS="|"; echo "kind $*" >>~/work/changes\n')
    (tmp_path / "programs/kind").chmod(0o755)
    return tmp_path


def run_action(home: Path, action: Path = ACTION, /, **inputs: str) -> tuple[int, str]:
    """Returns the exit code, and the calls of the stand-ins."""
    environment = {"HOME": str(home), "PATH": str(home / "bin"), "GITHUB_PATH": str(home / "path")}
    environment["RUNNER_TEMP"] = str(home)
    done = subprocess.run(action_command(action, **inputs), env=environment, cwd=home, stdin=subprocess.DEVNULL)
    return done.returncode, (home / "work/changes").read_text()


def test_runner_is_prepared_and_checked_before_the_cluster_starts(home: Path) -> None:
    code, calls = run_action(home)
    preparation, _, start = calls.partition("doctor\n")
    assert code == 0
    assert f"pip install --quiet {ROOT}\n" in preparation
    assert re.findall(r"sudo -n sysctl -w (.*)", preparation) == ["kernel.apparmor_restrict_unprivileged_userns=0"]
    assert re.search(r"usermod --add-subuids (\d+-\d+) --add-subgids \1 new-runner", preparation)
    assert "apt-get" not in preparation
    assert start.endswith(" up --engine oci\n")


def test_only_missing_packages_are_installed(home: Path) -> None:
    (home / "bin/newuidmap").unlink()
    _, calls = run_action(home)
    assert "apt-get install -qq --no-install-recommends uidmap\n" in calls


@pytest.mark.parametrize("mode", ["up", "prepare", "kind"])
def test_action_fails_if_pods_cannot_be_isolated(home: Path, mode: str) -> None:
    (home / "broken").touch()
    code, calls = run_action(home, mode=mode)
    assert code == 1
    assert calls.endswith("doctor\n")


def test_flags_may_span_lines_and_are_not_expanded(home: Path) -> None:
    _, calls = run_action(home, flags="--apiserver-names *\n--name $HOME\n")
    assert calls.endswith(" up --apiserver-names * --name $HOME --engine oci\n")


def test_mode_kind_extends_the_path_and_allows_the_ports_of_ingresses(home: Path) -> None:
    _, calls = run_action(home, mode="kind")
    assert (home / "path").read_text() == f"{home}/programs\n"
    assert "net.ipv4.ip_unprivileged_port_start=80" in calls


@pytest.mark.parametrize("inputs", [{"mode": "down"}, {"mode": "up now"}, {"mode": "prepare", "flags": "--nodes 3"}])
def test_wrong_inputs_change_nothing(home: Path, inputs: dict[str, str]) -> None:
    assert run_action(home, **inputs) == (2, "")


@pytest.mark.parametrize(
    ("inputs", "flags"),
    [
        ({}, "--name=chart-testing|--wait=60s"),
        ({"cluster_name": "", "wait": "", "install_only": ""}, "--name=chart-testing|--wait=60s"),
        (
            {"cluster_name": "ci", "wait": "5m", "config": "a $b.yaml", "node_image": "i", "kubeconfig": "k"},
            "--name=ci|--wait=5m|--config=a $b.yaml|--image=i|--kubeconfig=k",
        ),
    ],
)
def test_kind_action_creates_the_cluster_of_its_inputs(
    home: Path, capfd: pytest.CaptureFixture[str], inputs: dict[str, str], flags: str
) -> None:
    code, calls = run_action(home, KIND_ACTION, **inputs)
    assert code == 0
    assert calls.index("-m venv") < calls.index("pip install")
    assert calls.endswith(f"kind create|cluster|{flags}\n")
    assert (home / "path").read_text().splitlines() == [f"{home}/programs", f"{home}/minik8s-programs/minik8s"]
    assert "::warning" not in capfd.readouterr().out


def test_kind_action_warns_of_inputs_without_an_effect(home: Path, capfd: pytest.CaptureFixture[str]) -> None:
    code, calls = run_action(home, KIND_ACTION, install_only="true", version="v0.20.0", kubectl_version="v1.30.0")
    assert code == 0
    assert "kind create" not in calls
    assert re.findall(r"::warning .*::(\w+)", capfd.readouterr().out) == ["version", "kubectl_version"]


def test_kind_action_gives_a_runner_without_kubectl_that_of_minik8s(home: Path) -> None:
    (home / "bin/kubectl").unlink()
    run_action(home, KIND_ACTION, install_only="true")
    kubectl = Path((home / "path").read_text().splitlines()[-1], "kubectl")
    subprocess.run([kubectl, "version"], env={"HOME": str(home), "PATH": str(home / "bin")}, check=True)
    assert (home / "work/changes").read_text().endswith("minik8s.cli.entry kubectl version\n")


@pytest.mark.parametrize(("has_own", "call"), [(False, "-m minik8s.cli.entry status"), (True, "own status")])
def test_next_step_finds_minik8s_after_the_kind_action(home: Path, has_own: bool, call: str) -> None:
    if has_own:
        (home / "bin/minik8s").write_text('#!/bin/bash\necho "own $*" >>~/work/changes\n')
        (home / "bin/minik8s").chmod(0o755)
    run_action(home, KIND_ACTION)
    path = ":".join([*reversed((home / "path").read_text().splitlines()), str(home / "bin")])
    subprocess.run(["bash", "-c", "minik8s status"], env={"HOME": str(home), "PATH": path}, check=True)
    assert (home / "work/changes").read_text().endswith(f"{call}\n")


def test_kind_action_refuses_the_registry_before_it_changes_anything(home: Path) -> None:
    assert run_action(home, KIND_ACTION, registry="true") == (1, "")
