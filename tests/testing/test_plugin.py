"""The plugin as its users have it: a project with tests, a pytest of its own, one cluster."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from minik8s.cluster.directory.record_files import ClusterError
from minik8s.testing import plugin, plugin_cluster
from tests.e2e.harness import strays
from tests.helpers.waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
EXAMPLE, FAULTS = ROOT / "docs/examples/testing", ROOT / "docs/examples/faults"
PYTEST_OF_A_USER = """
import importlib.metadata as metadata, sys, pytest
sys.modules.update(dict.fromkeys(["xdist", "pytest_timeout", "hypothesis", "_hypothesis_pytestplugin"]))
metadata.distributions = lambda: [metadata.distribution("minik8s")]
sys.exit(pytest.main())
"""
KILLED = """
import os
from minik8s.testing import Cluster
with Cluster(stores=1, apiservers=1, nodes=0):
    os.kill(os.getpid(), 9)
"""


@pytest.fixture
def place() -> Iterator[Path]:
    """A short path, for unix sockets live below it; where the clusters of a test's processes are, too."""
    made = Path(tempfile.mkdtemp(prefix="m8s-"))
    yield made
    shutil.rmtree(made, ignore_errors=True)


def test_example_in_the_testing_docs_matches_the_example_files() -> None:
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/testing.md").read_text(), re.S)
    assert {path.read_text() for path in EXAMPLE.glob("*.py")} <= set(blocks)


# pytest reads every name of a plugin, and freezegun those of every module. Before 8.4.2, pytest evaluates annotations.
INSPECT_PLUGIN = """
import importlib, inspect, sys, minik8s.testing.plugin as plugin, minik8s.testing
for module in (minik8s.testing, plugin, *map(importlib.import_module, plugin.pytest_plugins)):
    for name, member in inspect.getmembers(module, callable):
        if getattr(member, "__module__", "") == module.__name__:
            inspect.signature(member)
print(*(name for name in sys.modules if name.startswith("minik8s")))
"""


def test_inspecting_the_pytest_plugin_loads_no_cluster_modules() -> None:
    loaded = subprocess.run(
        [sys.executable, "-c", INSPECT_PLUGIN], capture_output=True, text=True, check=True
    ).stdout.split()
    assert set(loaded) == {"minik8s", "minik8s.testing", "minik8s.testing.plugin", *plugin.pytest_plugins}


@pytest.mark.long
def test_example_project_tests_its_operator_under_faults(place: Path) -> None:
    home, environment = (
        place / f"minik8s-test-{os.getuid()}",
        os.environ | {"TMPDIR": str(place), "PYTHONPATH": str(ROOT)},
    )
    subprocess.run([sys.executable, "-c", KILLED], env=environment, timeout=300)
    wait_until(lambda: not strays(place), "the end of a cluster whose process was killed")

    project = place / "project"
    for example in (EXAMPLE, FAULTS):
        shutil.copytree(example, project, dirs_exist_ok=True)
    shutil.copy(Path(__file__).with_name("user_tests.py"), project / "test_faults.py")
    line = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--durations=0", "-o", "minik8s_nodes=2"]
    line += ["--minik8s-isolate", "--minik8s-report", "pages"]
    line += ["-k", "not test_copier or timeout"]  # Other faults are run as that one.
    done = subprocess.run(line, cwd=project, env=environment, capture_output=True, text=True, timeout=3000)
    print(done.stdout, done.stderr)
    assert "1 failed, 23 passed" in done.stdout
    for expected in (
        "AssertionError: on purpose",
        "pod/bad is not ready: Failed (main Error)",
        "pod/bad main | no luck",
        "patch pods bad: 4 of 5 writes changed nothing",
        "pages/test_faults.py-test_that_fails.html",
    ):
        assert expected in done.stdout
    (page,) = (project / "pages").iterdir()
    assert "AssertionError: on purpose" in page.read_text()
    assert not strays(place)
    assert not list(home.glob("[!.]*")), "neither its own data is left, nor that of the killed process"


def test_non_numeric_cluster_size_is_rejected() -> None:
    config = SimpleNamespace(getini={"minik8s_stores": "many"}.get, getoption={}.get, rootpath=ROOT)
    with pytest.raises(pytest.UsageError, match="minik8s_stores must be a number, not 'many'"):
        plugin_cluster.new_cluster(cast("pytest.Config", config))


@pytest.mark.parametrize("setting", ["minik8s_open_ports", "minik8s_mounts", "minik8s_config"])
def test_settings_that_a_copy_cannot_use_are_rejected(setting: str) -> None:
    config = SimpleNamespace(
        getini={"minik8s_from": "dump.json", setting: ["9443"]}.get, getoption={}.get, rootpath=ROOT
    )
    with pytest.raises(pytest.UsageError, match=f"{setting} cannot be used with minik8s_from"):
        plugin_cluster.new_cluster(cast("pytest.Config", config))


def test_invalid_cluster_settings_are_reported_without_a_traceback(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    config = SimpleNamespace(getoption={"--minik8s-use": "none"}.get)
    message = r"^no cluster none is running; start it: minik8s up --name none$"
    with pytest.raises(pytest.fail.Exception, match=message) as caught:
        plugin_cluster.session_cluster(cast("pytest.Config", config), ExitStack())
    assert not caught.value.pytrace
    assert caught.value.__suppress_context__


SMALL = ["-o", "minik8s_stores=1", "-o", "minik8s_apiservers=1", "-o", "minik8s_nodes=0", "-o", "minik8s_compact=true"]
SEEN = """
import pytest


@pytest.mark.parametrize("number", [1, 2])
def test_it(minik8s, namespace, number):
    print("cluster", minik8s.record.name)
"""


_CLUSTER_FILE = """
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: ignored
nodes:
- labels: {tier: web}
  extraMounts: [{hostPath: tests, containerPath: /tests}]
---
engine: fake
stores: 1
apiservers: 3
"""
_TEST_OF_FILE = """
def test_it(minik8s, pytestconfig):
    assert minik8s.kubectl("get", "nodes", "-l", "tier=web", "-o", "name").split() == ["node/node-0"]
    record = minik8s.record
    assert (record.engine, record.stores, record.apiservers, record.nodes) == ("fake", 1, 1, 1)
    assert record.name.startswith("test-")
    assert record.mounts_of("node-0")[0].machine_path == str(pytestconfig.rootpath / "tests")
"""


@pytest.mark.long
def test_fixture_takes_the_file_of_up_with_paths_from_the_root_directory_and_settings_win(place: Path) -> None:
    (place / "tests").mkdir()
    (place / "tests/test_file.py").write_text(_TEST_OF_FILE)
    (place / "cluster.yaml").write_text(_CLUSTER_FILE)
    (place / "pytest.ini").write_text("[pytest]\nminik8s_config = cluster.yaml\nminik8s_apiservers = 1\n")
    line = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"]
    environment = os.environ | {"TMPDIR": str(place)}
    done = subprocess.run(line, cwd=place / "tests", env=environment, capture_output=True, text=True, timeout=300)
    assert "1 passed" in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize(
    ("text", "message"),
    [(None, "cannot read the cluster's file mine.yaml"), (f"{_CLUSTER_FILE}wait: 1", "^mine.yaml: line 12: wait: ")],
    ids=["missing", "invalid"],
)
def test_file_of_the_flag_wins_and_is_checked_before_the_start(tmp_path: Path, text: str | None, message: str) -> None:
    if text:
        (tmp_path / "mine.yaml").write_text(text)
    config = SimpleNamespace(
        getini=defaultdict(str, minik8s_config="other.yaml").__getitem__,
        getoption={"--minik8s-config": "mine.yaml"}.get,
        invocation_params=SimpleNamespace(dir=tmp_path),
    )
    with pytest.raises(ClusterError, match=message):
        plugin_cluster.new_cluster(cast("pytest.Config", config))


@pytest.mark.long
def test_cluster_is_shared_between_tests_and_reused_across_runs_with_keep(place: Path) -> None:
    (place / "test_seen.py").write_text(SEEN)
    environment = os.environ | {"TMPDIR": str(place), "XDG_DATA_HOME": str(place / "data")}

    def clusters(*options: str) -> list[str]:
        line = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-rP", *SMALL, *options, "test_seen.py"]
        done = subprocess.run(line, cwd=place, env=environment, capture_output=True, text=True, timeout=3000)
        assert done.returncode == 0, done.stdout + done.stderr
        return re.findall(r"^cluster (.*)$", done.stdout, re.MULTILINE)

    shared = clusters("-n", "2", "--minik8s-share", "--minik8s-logs=kept")
    assert len(shared) == 2
    assert len(set(shared)) == 1
    assert "serving" in (place / "kept" / shared[0] / "apiserver-0.log").read_text()
    assert not strays(place)
    try:
        assert clusters("--minik8s-keep") == clusters("--minik8s-keep")
    finally:
        line = [sys.executable, "-c", "from minik8s.cli.main import main; main()", "down", "--name=pytest", "--delete"]
        subprocess.run(line, env=environment, check=True)


@pytest.mark.long
@pytest.mark.parametrize("folder", [".", "docs/examples/testing"])
def test_tests_of_a_user_start_in_the_clone_without_the_tools_for_development(folder: str, tmp_path: Path) -> None:
    for pattern in ("*.toml", "*.ini", "tests/*.ini", "tests/conftest.py"):
        for file in ROOT.glob(pattern):
            copy = tmp_path / file.relative_to(ROOT)
            copy.parent.mkdir(exist_ok=True)
            shutil.copy(file, copy)
    (tmp_path / folder).mkdir(parents=True, exist_ok=True)
    (tmp_path / folder / "test_mine.py").write_text("def test_mine(minik8s, namespace): ...")
    line = [sys.executable, "-c", PYTEST_OF_A_USER, "--minik8s-isolate", "--setup-plan", "-Werror"]
    done = subprocess.run(line, cwd=tmp_path / folder, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "collected 1 item\n" in done.stdout
