"""Simulated pods show the states, conditions and events of upstream's kubelet, unless their lifecycle is short."""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from minik8s.api.core_v1 import CONFIGMAPS, PODS, SERVICEACCOUNTS
from minik8s.api.resource_v1 import RESOURCECLAIMS
from minik8s.node.kubelet.logs.pod_logs import SIMULATED
from tests.node.kubelet.simulated_node import SimulatedNode, simulated_node
from tests.sim.store.virtual_loop import VirtualLoop

UPSTREAM = yaml.safe_load(Path(__file__).with_name("upstream_lifecycles.yaml").read_text())
CHECK = {"exec": {"command": ["check"]}}
INIT = {"name": "i", "image": "app:1"}
FAILS = {"exit-code": "1", "exit-after-seconds": "3"}
PODS_OF_UPSTREAM: dict[str, dict[str, Any]] = {
    "plain": {},
    "init": {"initContainers": [INIT]},
    "sidecar": {"restartPolicy": "Never", "initContainers": [INIT | {"name": "s", "restartPolicy": "Always"}]},
    "readiness": {"container": {"readinessProbe": CHECK}},
    "startup": {"container": {"startupProbe": CHECK}},
    "completing": {"restartPolicy": "Never"},
    "failing": {"restartPolicy": "Never", "fake": FAILS},
    "fails-at-once": {"restartPolicy": "Never", "fake": {"exit-code": "1"}},
    "init-fails": {"restartPolicy": "Never", "initContainers": [INIT], "fake": FAILS},
    "crash-loop": {"fake": FAILS},
    "post-start": {"fake": {"post-start-error": "no"}},
    "post-start-never": {"restartPolicy": "Never", "fake": {"post-start-error": "no"}},
    "deleted": {"terminationGracePeriodSeconds": 4},
    "finalizer": {"terminationGracePeriodSeconds": 4, "finalizers": ["example.com/wait"]},
    "deadline": {"activeDeadlineSeconds": 8},
    "no-image": {"container": {"image": "registry.invalid/app:1"}},
}
RESTARTING = ("crash-loop", "post-start", "no-image")
READY = "Running IP Sandbox Initialized Ready c:ready"

Play = Callable[[Callable[[SimulatedNode], Coroutine[Any, Any, None]]], None]


def player(home: Path, *, is_short: bool) -> Iterator[Play]:
    """Runs scenarios on one node, and deletes their pods afterwards."""

    async def play(scenario: Callable[[SimulatedNode], Coroutine[Any, Any, None]]) -> None:
        try:
            await scenario(node)
        finally:
            for pod in (await node.client.list(PODS)).items:
                await node.client.delete(PODS, pod.metadata.name, namespace="default", grace_period_s=0)

    async def hold() -> None:
        async with simulated_node(home, is_short=is_short) as node:
            await node.create("first")  # It pulls the image.
            await node.wait(lambda: READY in node.states["first"])
            started.set_result(node)
            await end.wait()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        loop = runner.get_loop()
        started, end, holding = loop.create_future(), asyncio.Event(), loop.create_task(hold())
        runner.run(asyncio.wait([started, holding], return_when=asyncio.FIRST_COMPLETED))
        node = started.result() if started.done() else holding.result()
        yield lambda scenario: runner.run(play(scenario))
        end.set()
        loop.run_until_complete(holding)


@pytest.fixture(scope="module")
def play(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Play]:
    yield from player(tmp_path_factory.mktemp("full"), is_short=False)


@pytest.fixture(scope="module")
def play_short(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Play]:
    yield from player(tmp_path_factory.mktemp("short"), is_short=True)


async def live(node: SimulatedNode, name: str) -> None:
    """Creates one of upstream's pods, and deletes those that were deleted there."""
    await node.create(name, **PODS_OF_UPSTREAM[name])
    if name in ("deleted", "finalizer"):
        await node.wait(lambda: READY in node.states[name])
        await node.client.delete(PODS, name, namespace="default")
    if name == "finalizer":
        await node.wait(lambda: node.states[name][-1].startswith("grace=0"))
        await node.client.patch(PODS, name, {"metadata": {"finalizers": None}}, namespace="default")


@pytest.mark.parametrize("name", UPSTREAM)
def test_watch_shows_the_same_states_as_with_the_upstream_kubelet(play: Play, name: str) -> None:
    states, events = UPSTREAM[name]["states"], UPSTREAM[name]["events"].split()

    async def scenario(node: SimulatedNode) -> None:
        await live(node, name)
        if name in RESTARTING or "post-start" in name:
            await node.wait(lambda: len(node.states[name]) >= len(states) and len(node.events[name]) >= len(events))
        if name in RESTARTING:
            assert (node.states[name][: len(states)], node.events[name][: len(events)]) == (states, events)
        else:
            await asyncio.sleep(70)
            assert (node.states[name], node.events[name]) == (states, events)

    play(scenario)


@pytest.mark.parametrize(
    ("name", "states"),
    [
        ("plain", [READY]),
        ("readiness", [READY]),
        ("completing", ["Succeeded IP Initialized PodCompleted c:Completed(0)"]),
        ("deleted", [READY, f"grace=4 {READY}", f"DELETED grace=4 {READY}"]),
    ],
)
def test_short_lifecycle_mode_skips_intermediate_pod_statuses_and_events(
    play_short: Play, name: str, states: list[str]
) -> None:
    async def scenario(node: SimulatedNode) -> None:
        await live(node, name)
        await asyncio.sleep(70)
        assert (node.states[name], node.events[name]) == (states, [])

    play_short(scenario)


@pytest.mark.parametrize("lifecycle", ["play", "play_short"])
def test_observed_generation_is_updated_right_after_a_pod_spec_change(
    request: pytest.FixtureRequest, lifecycle: str
) -> None:
    async def scenario(node: SimulatedNode) -> None:
        await node.create("changed")
        await node.wait(lambda: READY in node.states["changed"])
        await node.client.patch(PODS, "changed", {"spec": {"activeDeadlineSeconds": 1000}}, namespace="default")
        await asyncio.sleep(0.2)
        assert node.states["changed"][-1] == f"observed=2 {READY}"

    request.getfixturevalue(lifecycle)(scenario)


def test_a_container_that_crashes_at_once_is_never_ready(play: Play) -> None:
    async def scenario(node: SimulatedNode) -> None:
        await node.create("crashing", {"terminationMessagePolicy": "FallbackToLogsOnError"}, fake={"exit-code": "1"})
        await node.wait(lambda: any("restarts=2" in state for state in node.states["crashing"]))
        assert not any("c:ready" in state for state in node.states["crashing"])
        assert node.pods["crashing"][-1].status.containerStatuses[0].lastState.terminated.message == f"{SIMULATED}\n"

    play(scenario)


@pytest.mark.parametrize("lifecycle", ["play", "play_short"])
def test_pod_stays_pending_while_its_resource_claim_is_not_allocated(
    request: pytest.FixtureRequest, lifecycle: str
) -> None:
    async def scenario(node: SimulatedNode) -> None:
        spec = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu.example.com"}}]}}
        await node.client.create(RESOURCECLAIMS, {"metadata": {"name": "gpu"}, "spec": spec}, namespace="default")
        await node.create("pinned", resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}])
        await asyncio.sleep(5)
        assert node.states["pinned"][-1] == "Pending Initialized c:ContainerCreating"
        assert "is not allowed to use ResourceClaim gpu" in node.messages["pinned"]

    request.getfixturevalue(lifecycle)(scenario)


def test_pod_waits_for_its_service_account_and_the_kube_root_ca_configmap(play: Play) -> None:
    sources = [{"serviceAccountToken": {"path": "token"}}, {"configMap": {"name": "kube-root-ca.crt"}}]
    container = {"volumeMounts": [{"name": "api", "mountPath": "/api"}]}
    volumes = [{"name": "api", "projected": {"sources": sources}}]

    async def scenario(node: SimulatedNode) -> None:
        await node.create("client", container, serviceAccountName="late", volumes=volumes)
        for kind, name in ((SERVICEACCOUNTS, "late"), (CONFIGMAPS, "kube-root-ca.crt")):
            await asyncio.sleep(2)
            assert node.events["client"][-1] == "FailedMount"
            assert f'"{name}" not found' in node.messages["client"]
            await node.client.create(kind, {"metadata": {"name": name}}, namespace="default")
        await asyncio.sleep(5)
        assert node.states["client"][-1] == READY

    play(scenario)
