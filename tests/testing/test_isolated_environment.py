"""What reaches the user's server from the only test of a pytest process, in an isolated run and in another."""

import shutil
import subprocess
import sys
from itertools import product
from pathlib import Path

import pytest

from minik8s.cluster.processes.programs import own_command
from minik8s.testing.isolated_environment import HOST
from tests.helpers.thorough import IS_THOROUGH
from tests.testing.user_project import home_with, run_pytest

pytestmark = pytest.mark.long
CONFTEST = """
import os, subprocess, sys, threading
from concurrent.futures import ThreadPoolExecutor
from user_clients import configure

CLIENT, PLACE = os.environ["CASE"].split()
ENVIRONMENT = dict(os.environ)
if PLACE == "import":
    request = configure(CLIENT)
elif PLACE == "thread":
    pool = ThreadPoolExecutor(1)
    attempt = pool.submit(configure, CLIENT).result()
    request = lambda: pool.submit(attempt).result()
else:
    request = lambda: subprocess.run([sys.executable, "user_clients.py", CLIENT], env=ENVIRONMENT, check=True)
"""
TEST = """
import conftest

def test_it(minik8s_store):
    conftest.request()
"""
ALL_CASES = list(product(["official", "kopf", "kr8s", "lightkube", "store"], ["import", "thread", "child"]))
CASES = ALL_CASES if IS_THOROUGH else [("store", "import"), ("official", "thread"), ("lightkube", "child")]


def run_case(directory: Path, port: int, case: str, *arguments: str) -> str:
    shutil.copy(Path(__file__).with_name("user_clients.py"), directory)
    (directory / "conftest.py").write_text(CONFTEST)
    home_with(directory, f"http://127.0.0.1:{port}")
    output = run_pytest(directory, TEST, *arguments, CASE=case, ETCDCTL_ENDPOINTS=f"127.0.0.1:{port}")
    print("outcome:", (directory / "outcome").read_text())
    return output


@pytest.mark.parametrize(("client", "place"), CASES)
def test_isolated_run_sends_no_request_to_the_server_of_the_user(mock, tmp_path: Path, client: str, place: str) -> None:
    run_case(tmp_path, mock.server_port, f"{client} {place}")
    assert mock.lines == []


@pytest.mark.parametrize(("client", "place"), CASES)
def test_without_isolation_only_import_time_requests_and_child_processes_reach_the_server(
    mock, tmp_path: Path, client: str, place: str
) -> None:
    output = run_case(tmp_path, mock.server_port, f"{client} {place}", "--minik8s-no-isolate")
    print("requests:", mock.lines)
    if place == "child":
        assert mock.lines
        return
    assert "minik8s refused a connection" in output
    assert "1 failed" in output
    assert [line.split()[1].rstrip("/") for line in mock.lines] == (["/version"] if client == "kr8s" else [])


IN_A_WORKER = """
import os, socket

assert not {"KUBERNETES_SERVICE_HOST", "ETCDCTL_PASSWORD"} & os.environ.keys()

def test_address_in_the_code_is_still_refused(minik8s_store):
    socket.create_connection(("127.0.0.1", int(os.environ["PORT"])))
"""


def test_option_in_the_configuration_isolates_workers_and_keeps_their_guard(mock, tmp_path: Path) -> None:
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = --minik8s-isolate")
    port = str(mock.server_port)
    variables = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": port, "ETCDCTL_PASSWORD": "a"}
    output = run_pytest(tmp_path, IN_A_WORKER, "-p", "xdist.plugin", "-n1", PORT=port, **variables)
    assert "which is a server of $KUBERNETES_SERVICE_HOST" in output


WITHOUT_FIXTURE = """
import os

AT_IMPORT = os.environ.get("KUBECONFIG")

def test_selected():
    print("isolated:", AT_IMPORT is not None, "KUBECONFIG" in os.environ)
"""


@pytest.mark.parametrize(
    ("arguments", "isolated"),
    [((), "True True"), (("--minik8s-no-isolate",), "False False"), (("-ominik8s_allow_servers=*",), "False False")],
)
def test_run_of_any_project_is_isolated_unless_the_user_objects(
    tmp_path: Path, arguments: tuple[str, ...], isolated: str
) -> None:
    assert f"isolated: {isolated}" in run_pytest(tmp_path, WITHOUT_FIXTURE, "-s", *arguments, settings=())


CHILD = """
import os, subprocess

def test_it():
    done = subprocess.run([*os.environ["PROGRAM"].split("|"), "delete", "pod", "web"], capture_output=True, text=True)
    print("child:", done.returncode, "--minik8s-no-isolate" in done.stderr)
"""


@pytest.mark.parametrize("program", [["kubectl"], [*own_command(), "kubectl"]], ids=["stock", "built-in"])
def test_error_of_a_child_kubectl_names_the_flag(mock, tmp_path: Path, program: list[str]) -> None:
    if not shutil.which(program[0]):
        pytest.skip("kubectl is not installed")
    home_with(tmp_path, f"http://127.0.0.1:{mock.server_port}")
    assert "child: 1 True" in run_pytest(tmp_path, CHILD, "-s", settings=(), PROGRAM="|".join(program))
    assert mock.lines == []


UNRELATED = """
import sys

def test_it():
    assert not {"uvloop", "grpc", "minik8s.cluster.directory.cluster"} & sys.modules.keys()
"""
LATE_UVLOOP = """
import asyncio, os

def test_it():
    import uvloop

    async def connect():
        await asyncio.open_connection("127.0.0.1", int(os.environ["PORT"]))

    uvloop.run(connect())
"""


def test_isolation_of_another_project_loads_no_library_of_a_cluster(tmp_path: Path) -> None:
    home_with(tmp_path, "https://127.0.0.1:1")
    assert "1 passed" in run_pytest(tmp_path, UNRELATED, settings=())


def test_uvloop_is_guarded_although_the_test_itself_imports_it(mock, tmp_path: Path) -> None:
    home_with(tmp_path, f"http://127.0.0.1:{mock.server_port}")
    assert "minik8s refused a connection" in run_pytest(tmp_path, LATE_UVLOOP, settings=(), PORT=str(mock.server_port))


CLUSTER_IN_CONFTEST = """
import os
from minik8s.testing import Cluster

IN_CONFTEST = os.environ.get("KUBECONFIG")

def pytest_sessionstart(session):
    cluster = Cluster(stores=1, apiservers=1, nodes=1, engine="fake").__enter__()
    session.config.add_cleanup(lambda: cluster.__exit__(None, None, None))
    os.environ.update(KUBECONFIG=cluster.kubeconfig, PORT=cluster.url.rpartition(":")[2])
"""
CONNECTS = """
import conftest, os, socket

def test_it():
    assert conftest.IN_CONFTEST
    socket.create_connection(("127.0.0.1", int(os.environ["PORT"]))).close()
"""


def test_root_conftest_is_isolated_and_the_cluster_that_it_starts_can_be_reached(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(CLUSTER_IN_CONFTEST)
    assert "1 passed" in run_pytest(tmp_path, CONNECTS, settings=())


def test_import_cannot_connect_to_a_cluster_of_the_user_by_its_address(mock, tmp_path: Path) -> None:
    home_with(tmp_path, f"http://127.0.0.1:{mock.server_port}")
    source = f"import urllib.request\nurllib.request.urlopen('http://127.0.0.1:{mock.server_port}/')"
    assert "minik8s refused a connection" in run_pytest(tmp_path, source)
    assert mock.lines == []


LOADS_THE_PLUGIN = """
import sys, types

client = sys.modules["kubernetes.config.kube_config"] = types.ModuleType("imported before the plugin")
client.KUBE_CONFIG_DEFAULT_LOCATION = "~/.kube/config"
pytest_plugins = ["minik8s.testing.plugin"]
"""
AFTER_A_FORK = """
import conftest, os, sys

def test_client_has_the_placeholder():
    assert conftest.client.KUBE_CONFIG_DEFAULT_LOCATION == os.environ["KUBECONFIG"]

def test_placeholder_outlasts_a_forked_child():
    if (child := os.fork()) == 0:
        sys.modules["atexit"]._run_exitfuncs()
        os._exit(0)
    os.waitpid(child, 0)
    assert os.path.exists(os.environ["KUBECONFIG"])
"""


def test_plugin_that_a_conftest_loads_isolates_the_run_and_an_imported_client(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(LOADS_THE_PLUGIN)
    (tmp_path / "test_user.py").write_text(AFTER_A_FORK)
    line = [sys.executable, "-m", "pytest", "--disable-plugin-autoload"]
    done = subprocess.run(line, cwd=tmp_path, env={"HOME": str(tmp_path)}, capture_output=True, text=True, timeout=300)
    assert "2 passed" in done.stdout, done.stdout


def test_refusal_of_the_placeholder_does_not_advise_allowing_it(tmp_path: Path) -> None:
    source = f"import socket\ndef test_it(): socket.create_connection(({HOST!r}, 443))"
    output = run_pytest(tmp_path, source, settings=())
    assert "with --minik8s-no-isolate" in output
    assert "minik8s_allow_servers" not in output


FREEZES = """
import sys, freezegun, pytest

@pytest.fixture
def loaded():
    import minik8s.testing.cluster
    return set(sys.modules)

def test_it(loaded):
    with freezegun.freeze_time("2050-01-01"):
        assert not [name for name in sys.modules.keys() - loaded if name.startswith("minik8s")]
"""


def test_freezing_the_time_loads_no_lazy_import(tmp_path: Path) -> None:
    assert "1 passed" in run_pytest(tmp_path, FREEZES, settings=())
