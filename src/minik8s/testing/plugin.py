"""The pytest plugin of minik8s: the fixtures `minik8s`, `namespace` and `minik8s_store`.

pytest imports this file and its `pytest_plugins` in every run of an environment that has minik8s installed. Each such
run is isolated from the user's clusters. All else is loaded only when a test uses minik8s.
"""

from __future__ import annotations  # Otherwise pytest would load the types of the fixtures in every run.

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from types import LazyImportType, ModuleType
from typing import Any

import pytest

lazy from minik8s.cluster.directory.record_files import ClusterError
lazy from minik8s.kit.net.proxy_bypass import bypass_proxy
lazy from minik8s.testing import StoreCluster, request_process
lazy from minik8s.testing.fault_injection import FaultInjection
lazy from minik8s.testing.plugin_cluster import new_cluster, session_cluster
lazy from minik8s.testing.plugin_isolation import KUBECONFIG, hide_kubeconfig, note_use, update_official_clients
lazy from minik8s.testing.plugin_options import SHARED_DIRECTORY, SIZES, int_setting
lazy from minik8s.testing.plugin_reports import CLUSTER, TEST_NAMESPACE, begin_reports

pytest_plugins = (
    "minik8s.testing.plugin_options",
    "minik8s.testing.plugin_isolation",
    "minik8s.testing.plugin_reports",
)

_SHARED: pytest.StashKey[tuple[ExitStack, str]] = pytest.StashKey()
"""The cluster of `--minik8s-share`: the stack that stops it, and its directory."""


def __dir__() -> list[str]:
    """Leave out the lazy imports. pytest reads every name of a plugin, and would load them all."""
    return _loaded_names(globals())


@pytest.fixture(scope="session")
def minik8s(pytestconfig: pytest.Config) -> Iterator[FaultInjection]:
    """Start a real Kubernetes cluster for all tests of the session; with pytest-xdist, one for each worker.

    Returns a minik8s.testing.Cluster. $KUBECONFIG names its kubeconfig file during the tests.

    def test_it_is_1_37(minik8s):
        assert "v1.37" in minik8s.kubectl("version")
    """
    note_use(pytestconfig, "minik8s")
    with ExitStack() as stack:
        if sys.platform == "linux":
            request_process.prepare()  # It loads its modules while the cluster starts.
        cluster = session_cluster(pytestconfig, stack)
        pytestconfig.stash[KUBECONFIG] = cluster.kubeconfig
        begin_reports(pytestconfig, cluster)
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setenv("KUBECONFIG", cluster.kubeconfig)
        for variable, value in bypass_proxy(os.environ).items():
            patch.setenv(variable, value)
        update_official_clients(patch)
        yield cluster


@pytest.fixture
def namespace(minik8s: FaultInjection, request: pytest.FixtureRequest) -> Iterator[str]:
    """Create a namespace for one test, and return its name."""
    prefix = request.node.name
    is_ours = minik8s is request.config.stash.get(CLUSTER, None)  # A project may override the fixture.
    new_namespace = _namespace(minik8s, prefix) if is_ours else minik8s.namespace(prefix)
    with new_namespace as name:
        request.node.stash[TEST_NAMESPACE] = minik8s, name
        yield name


@pytest.fixture
def minik8s_store(pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch) -> Iterator[StoreCluster]:
    """Start an empty store without Kubernetes for one test.

    Returns a minik8s.testing.StoreCluster. $ETCDCTL_ENDPOINTS names its members during the test.
    """
    note_use(pytestconfig, "minik8s_store")
    hide_kubeconfig(pytestconfig, monkeypatch)
    members = int_setting(pytestconfig, "minik8s_stores")
    with StoreCluster(SIZES["stores"] if members is None else members) as store:
        monkeypatch.setenv("ETCDCTL_ENDPOINTS", ",".join(store.endpoints))
        for credential in ("CACERT", "CERT", "KEY", "USER", "PASSWORD"):
            monkeypatch.delenv(f"ETCDCTL_{credential}", raising=False)
        yield store


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Start the shared cluster (`--minik8s-share`). pytest-xdist calls this before it starts a worker."""
    config = node.config
    if config.getoption("--minik8s-share"):
        if _SHARED not in config.stash:
            stack = ExitStack()
            try:
                config.stash[_SHARED] = stack, str(stack.enter_context(new_cluster(config)).directory)
            except ClusterError as error:
                raise pytest.UsageError(str(error)) from None
        _, directory = config.stash[_SHARED]
        node.workerinput[SHARED_DIRECTORY] = directory


@pytest.hookimpl(tryfirst=True)
def pytest_fixture_setup() -> None:
    """Prepare for a fixture that freezes the time."""
    _hide_lazy_imports_from_freezegun()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_call() -> None:
    """Prepare for a test that freezes the time."""
    _hide_lazy_imports_from_freezegun()


def pytest_unconfigure(config: pytest.Config) -> None:
    """Stop the cluster that the workers shared, and the helper processes that were kept for reuse."""
    if _SHARED in config.stash:
        stack, _ = config.stash[_SHARED]
        stack.close()
    for name in (
        "cluster.processes.supervisor_pool",
        "testing.kubectl_fork_server",
        "testing.request_process",
        "testing.exit_guard",
    ):
        if module := sys.modules.get(f"minik8s.{name}"):
            module.dismiss()


@contextmanager
def _namespace(cluster: FaultInjection, prefix: str) -> Iterator[str]:
    name = request_process.call("create_namespace", cluster, prefix)
    try:
        yield name
    finally:
        with suppress(Exception):
            request_process.call("delete_namespace", cluster, name)


def _hide_lazy_imports_from_freezegun() -> None:
    """freezegun reads every name of every module. What that loads would keep its false `datetime` for the whole run."""
    if "freezegun" in sys.modules:
        for name, module in sys.modules.copy().items():
            if name.startswith("minik8s.") and isinstance(module, ModuleType):
                vars(module).setdefault("__dir__", partial(_loaded_names, vars(module)))


def _loaded_names(namespace: dict[str, Any]) -> list[str]:
    return [name for name, value in namespace.items() if not isinstance(value, LazyImportType)]
