"""Options of the whole test suite."""

import gc
import os
import re
import signal
import subprocess
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from tests.helpers import guard
from tests.helpers.thorough import IS_THOROUGH

# Nothing passes or fails by how busy the machine is, nor by which examples chance draws: a thorough run looks for more.
settings.register_profile(
    "same", deadline=None, derandomize=not IS_THOROUGH, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("same")
if not IS_THOROUGH:
    # Hypothesis also draws the constants of all loaded modules, and has no setting against it. A test would then get
    # other examples alone than in a whole run, and each worker would parse the whole source.
    providers._get_local_constants = lambda: providers._local_constants
# Once a test has used grpcio, it would start threads in each fork, and a fork with threads gets no user namespace.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
# Many processes import the same modules: each would compile them again where an image forbids Python to keep them.
sys.dont_write_bytecode = False
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# Tests run kubectl thousands of times. With Go's default, it spends a fifth of its CPU time on garbage collection.
os.environ.setdefault("GOGC", "400")
# These are meant for the clusters of the developer and for this run, not for those that tests start.
os.environ.pop("MINIK8S_ENGINE", None)
os.environ.pop("PYTEST_ADDOPTS", None)

pytest_plugins = [f"tests.helpers.{name}" for name in ("early_failures", "own_node", "release_checks", "root", "skips")]
# By itself, pytest shows the values of a failed assertion only in test files.
pytest.register_assert_rewrite("tests.node.disks.driver", "tests.testing.tools.rehearsal.command")

_GUARD: pytest.StashKey[subprocess.Popen[str]] = pytest.StashKey()
_WHOLE_FILE_IS_LONG = re.compile(r"^pytestmark = \[?pytest\.mark\.long(,|$)", re.MULTILINE)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--store-endpoints",
        metavar="URL,…",
        help="run tests/e2e on this given etcd alone, instead of on our store and on an etcd of their own",
    )
    parser.addoption("--timed", action="store_true", help="run also what passes or fails by time: on a quiet machine")


def pytest_configure(config: pytest.Config) -> None:
    # A job in the background ignores Ctrl-C, and so would all that tests start, also what they want to end by it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    os.environ["XDG_CONFIG_HOME"] = str(Path(__file__).parent / "offline")  # Settings of registries, for all clusters.
    if guard.MARK not in os.environ:  # Workers, and runs within tests, are marked already.
        config.stash[_GUARD] = guard.start(uuid.uuid4().hex)


@pytest.hookimpl(trylast=True)  # after the plugin has let go of its supervisor
def pytest_unconfigure(config: pytest.Config) -> None:
    if _GUARD in config.stash:
        left, _ = config.stash[_GUARD].communicate()
        print(f"\nleft behind by tests, and ended:\n{left}" if left else "", end="")


@pytest.hookimpl(hookwrapper=True)
def pytest_collection() -> Iterator[None]:
    """Import all tests: none of that becomes garbage, so the collector need not go through it, now or later."""
    gc.disable()
    yield
    gc.freeze()
    gc.set_threshold(100_000, 10, 10)  # Most tests create fewer objects, so a collection rarely visits live ones.
    gc.enable()


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import a file only to deselect all its tests: those of long tests load large client libraries."""
    expression = config.getoption("markexpr")
    excludes_long = "not long" in expression.split(" and ") and " or " not in expression and "(" not in expression
    if excludes_long and collection_path.match("test_*.py") and _WHOLE_FILE_IS_LONG.search(collection_path.read_text()):
        return True
    return None


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> object:
    from tests.helpers.distribution import Distribution

    return Distribution(config, log)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if hasattr(config, "workerinput"):
        from tests.helpers.distribution import slow_files_first

        slow_files_first(items)
    if not config.getoption("--timed"):
        skip = pytest.mark.skip(reason="passes or fails by time: run it with --timed on a quiet machine")
        for item in items:
            if item.get_closest_marker("timed"):
                item.add_marker(skip)
