"""Walk-throughs with real servers work for an ordinary user, or `minik8s why` says why they do not.

Each engine has one cluster, in which the selected walk-throughs run side by side. To run a single one, use
`-k "process and wget_service"`. MINIK8S_THOROUGH=1 adds those of next_steps.py.
"""

import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.e2e.harness import Cluster, find_kubectl, strays
from tests.e2e.own_network import threads_in_own_network
from tests.e2e.rootless_cluster import Rootless
from tests.e2e.walkthroughs import first_steps, images, next_steps
from tests.e2e.walkthroughs.reader import Reader, StepFailed
from tests.helpers.thorough import IS_THOROUGH

_PROGRAMS = ("runc", "nft", "ip", "newuidmap", "curl")
_MISSING = [program for program in _PROGRAMS if not shutil.which(program)]
_MISSING += images.MISSING_PACKAGES
pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
    pytest.mark.skipif(bool(_MISSING) or not find_kubectl(), reason=f"needs kubectl and {_MISSING}"),
]

WALKTHROUGHS = {steps.__name__: steps for steps in first_steps.WALKTHROUGHS}
if IS_THOROUGH:
    WALKTHROUGHS |= {steps.__name__: steps for steps in next_steps.WALKTHROUGHS}
SIDE_BY_SIDE = 6
LIMITS = {
    "auto": {"load_balancer_at_port_80": "1024"},
    "process": {"load_balancer_at_port_80": "1024"},
}
"""The walk-throughs that do not work with an engine, and a pattern for the first line of `minik8s why`."""
UNEXPLAINED = {
    "auto": {"memory_limit"},  # This user has no cgroups.
    "process": {"debug_container"},
}
"""The walk-throughs that do not work, and whose cause `minik8s why` does not find."""


class Failure(NamedTuple):
    seen: str
    why: str


Outcomes = dict[str, Future[Failure | None]]


@pytest.fixture(scope="module", params=LIMITS)
def engine(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(scope="module")
def outcomes(request: pytest.FixtureRequest, engine: str) -> Iterator[Outcomes]:
    cases = [item.callspec.params for item in request.session.items if item.path == request.path]
    names = [case["name"] for case in cases if case["engine"] == engine]
    directory = Path(tempfile.mkdtemp(prefix="m8s-"))
    cluster = Rootless(directory, has_ids=True)
    with threads_in_own_network(SIDE_BY_SIDE, directory) as threads:
        try:
            threads.submit(cluster.up, f"--engine={engine}", "--stores=1", "--apiservers=1").result()
            images.write_archive(directory / "images.tar")
            threads.submit(cluster.minik8s, "image load", str(directory / "images.tar")).result()
            futures = {name: threads.submit(follow, WALKTHROUGHS[name], cluster) for name in names}
            yield futures
            wait([future for future in futures.values() if not future.cancel()])
        finally:
            threads.submit(cluster.down, "--delete").result()
            shutil.rmtree(directory, ignore_errors=True)
    assert not strays(directory)


def follow(steps: Callable[[Reader], None], cluster: Cluster) -> Failure | None:
    reader = Reader(cluster, steps.__name__.replace("_", "-"))
    reader.kubectl(f"create namespace {reader.namespace}")
    reader.watch("serviceaccounts", bool)
    try:
        steps(reader)
    except StepFailed as failure:
        return Failure(str(failure), reader.why(failure.subject))
    finally:
        reader.kubectl(f"delete namespace {reader.namespace} --wait=false")
    return None


@pytest.mark.parametrize("name", WALKTHROUGHS)
def test_walkthrough_succeeds_unless_it_is_listed_as_a_known_limit(outcomes: Outcomes, engine: str, name: str) -> None:
    failure = outcomes[name].result()
    if name in LIMITS[engine]:
        assert failure, "it works now: remove it from LIMITS"
        print(failure.why)
        assert re.search(LIMITS[engine][name], failure.why.partition("\n")[0]), "\n".join(failure)
    elif name in UNEXPLAINED[engine]:
        assert failure, "it works now: remove it from UNEXPLAINED"
        print(failure.why)
    else:
        assert not failure, "\n".join(failure)
