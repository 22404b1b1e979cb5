"""One cluster for all end-to-end tests of a store: ours; a stock etcd in its place for those that write through it what
no other test has there (`every_store`)."""

import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.harness import Cluster, Etcd, find_kubectl
from tests.helpers.thorough import IS_THOROUGH


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    # A file's own fixture of that name would get this scope, and its cluster would stay until the last test of the run.
    if "cluster" in metafunc.fixturenames and "cluster" not in vars(metafunc.module):
        given = metafunc.config.getoption("--store-endpoints")
        is_for_every = IS_THOROUGH or metafunc.definition.get_closest_marker("every_store")
        stores = [pytest.param("minik8s")]
        if given:
            stores = [pytest.param(f"given:{given}", id="given")]
        elif is_for_every:
            stores.append(pytest.param("etcd", marks=[pytest.mark.long, pytest.mark.release]))
        metafunc.parametrize("cluster", stores, indirect=True, scope="package")


@pytest.fixture
def directory() -> Iterator[Path]:
    """A short path: unix sockets live below it."""
    made = Path(tempfile.mkdtemp(prefix="m8s-"))
    yield made
    shutil.rmtree(made, ignore_errors=True)


@pytest.fixture(scope="package")
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A running cluster of the default size, on the store that the parameter names."""
    kind, _, endpoints = request.param.partition(":")
    if kind == "etcd" and shutil.which("etcd") is None:
        pytest.skip("needs etcd (Debian: etcd-server)")
    data_directory = Path(tempfile.mkdtemp(prefix="m8s-"))
    made = Cluster(data_directory)
    etcd = Etcd(data_directory / "etcd") if kind == "etcd" else None
    options = ["--store-endpoints", etcd.url if etcd else endpoints] if kind != "minik8s" else []
    try:
        print(made.up(*options).stdout)
        yield made
        made.down("--delete")
    finally:
        if made.directory.exists():
            print(made.logs())
            made.minik8s("down", "--delete", check=False)
        if etcd:
            etcd.stop()
        shutil.rmtree(data_directory, ignore_errors=True)


@pytest.fixture
def namespace(cluster: Cluster) -> Iterator[str]:
    """A namespace of the test's own, deleted without waiting."""
    name = f"t{time.monotonic_ns() % 10**9}"
    cluster.kubectl("create", "namespace", name)
    yield name
    cluster.kubectl("delete", "namespace", name, "--wait=false", check=False)


@pytest.fixture
def kubectl_or_skip() -> None:
    if find_kubectl() is None:
        pytest.skip("needs kubectl")
