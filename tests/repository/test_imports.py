"""A program that imports minik8s keeps its own interpreter settings and modules, and can read its version."""

import subprocess
import tomllib
from pathlib import Path

import pytest

import minik8s
from minik8s.kit.process.python_command import PYTHON

PROGRAM = """
import asyncio, gc, http.client, importlib, logging, os, signal, ssl, sys, threading, types

def state():
    patchable = (asyncio, asyncio.timeouts, asyncio.BaseEventLoop, http.client, ssl, ssl.SSLContext)
    return {f"{each.__name__}.{name}": value for each in patchable for name, value in vars(each).items()} | {
        "garbage collector": (gc.isenabled(), gc.get_threshold(), gc.get_freeze_count()),
        "interpreter": (sys.getswitchinterval(), sys.getrecursionlimit(), sys.excepthook, [*sys.path]),
        "signals": [signal.getsignal(number) for number in signal.valid_signals()],
        "threads": threading.enumerate(),
        "logging": (logging.root.level, [*logging.root.handlers]),
        "environment": dict(os.environ),
    }

before = state()
for name in sys.argv[1:]:
    importlib.import_module(f"minik8s.{name}")
from minik8s.testing import Cluster, sweep
after = state()
assert (changed := [name for name in before | after if before.get(name) != after.get(name)]) == [], changed
assert type(sys.modules["lightkube"]) is types.ModuleType
assert {type(each) for each in gc.get_objects() if isinstance(each, ssl.SSLContext)} <= {ssl.SSLContext}

sys.path.insert(0, ".")
import cli.supervisor  # minik8s has an old name like this
assert cli.supervisor.IS_OWN
"""
PUBLIC_MODULES = (
    *("testing.plugin", "api.core_v1", "client.controller", "client.informer", "client.leader"),
    *("client.transport_grpc", "client.transport_rest", "control.scheduler.extension", "control.cloud.provider"),
    *("node.disks.server", "kubectl.connection.rest", "operators"),
)


@pytest.mark.long
def test_importing_minik8s_changes_no_interpreter_settings_or_user_modules(tmp_path: Path) -> None:
    (tmp_path / "cli").mkdir()
    (tmp_path / "cli/supervisor.py").write_text("IS_OWN = True")
    result = subprocess.run([*PYTHON, "-c", PROGRAM, *PUBLIC_MODULES], cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr


def test_version_is_that_of_the_project() -> None:
    project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
    assert minik8s.__version__ == project["version"]
    assert not hasattr(minik8s, "__release__")


def test_short_commands_load_neither_yaml_nor_the_start_of_clusters() -> None:
    code = (
        "import sys, minik8s.cli.logs, minik8s.cli.store; early = {*sys.modules}; import minik8s.cli.store_member; "
        "print(*early & {'yaml', 'http.client'}, *sys.modules.keys() & {'minik8s.cluster.replicas'})"
    )
    assert subprocess.run([*PYTHON, "-c", code], capture_output=True, text=True, check=True).stdout == "\n"
