"""The report of a failed test hides the Secrets of the clusters and forks that the test has started."""

from pathlib import Path

import pytest

from tests.testing.user_project import run_pytest

USER_TESTS = """
import pytest
from minik8s.testing import Cluster

def leak(cluster, name):
    value = "Xq7-" + name[::-1] + "-93kd"
    cluster.kubectl("create", "secret", "generic", name, f"--from-literal=key={value}")
    print("printed", value)
    return value

def small():
    return Cluster(stores=1, apiservers=1, nodes=0, engine="fake")

def test_own_cluster():
    with small() as cluster:
        value = leak(cluster, "own")
        cluster.kubectl("delete", "secret/own")
        assert value == ""

@pytest.fixture(scope="session")
def prepared():
    with small() as cluster, cluster.snapshot() as snapshot:
        yield snapshot

@pytest.fixture
def fork(prepared):
    with prepared.fork() as fork:
        yield fork

def test_fork_of_a_fixture(fork):
    assert leak(fork, "fixture") == ""

def test_after_the_end_of_a_fork(prepared):
    with prepared.fork() as fork:
        value = leak(fork, "ended")
    assert value == ""
"""


@pytest.mark.long
def test_secrets_of_own_clusters_and_forks_are_hidden(tmp_path: Path) -> None:
    output = run_pytest(tmp_path, USER_TESTS, "--tb=short", "--junitxml=junit.xml", "-ojunit_logging=all")
    assert "3 failed in" in output
    for text in (output, (tmp_path / "junit.xml").read_text()):
        assert text.count("printed [hidden: ") >= 3
        assert "-93kd" not in text
