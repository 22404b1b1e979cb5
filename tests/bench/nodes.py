"""A cluster of many simulated nodes: its start, pods on it, a restart of each component, `down` and `up`.

Each step has its time, the CPU time of all components, and their memory afterwards. A component is killed, and has
restarted when its new process is ready and a new pod runs. In the end, no node may have been lost, and no pod replaced.
Arguments after `--` are for `minik8s up`.

    scripts/bench nodes [--nodes 10000] [--pods 10000] [--only pods,restarts,down] [--json] [-- --stores 1 …]
"""

import argparse
import asyncio
import contextlib
import json
import signal
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Sequence
from functools import partial
from pathlib import Path

from minik8s.api.apps_v1 import DEPLOYMENTS
from minik8s.api.core_v1 import EVENTS, NODES, PODS
from minik8s.api.errors import StatusError
from minik8s.client.client import Client
from minik8s.cluster.clients.health import check_component_health
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.processes.process_identity import Process, cpu_s
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.crypto.tls import client_context
from tests.bench import scale
from tests.bench.scale import ControlPlane, Figures

STEPS = ("pods", "restarts", "down")
_NAME, _NAMESPACE, _PROBE = "bench", "default", "probe"
_PAGE = 2000
_RESTART_S = 1800.0
_HEALTH_S = 1.0  # between checks, of which one for a thousand nodes is expensive


class MeasuredCluster:
    """A cluster of simulated nodes in the directory `place`, and the figures of the steps that it has made."""

    def __init__(self, place: Path, nodes: int, flags: Sequence[str], report: Callable[[str, Figures], None]) -> None:
        self._directory = place / _NAME
        self._where = ("--name", _NAME, "--data-dir", str(place))
        self._flags = ("--engine=fake", f"--nodes={nodes}", f"--kubeconfig={place}/kubeconfig", *flags)
        self._nodes = nodes
        self._report = report
        self.steps: dict[str, Figures] = {}

    async def up(self) -> None:
        """Start the cluster, and wait until the scheduler may use all nodes."""
        await asyncio.to_thread(scale._minik8s, "up", *self._where, *self._flags)
        waiting = set(self._record().node_names)

        async def are_usable(client: Client) -> bool:
            # A list of all nodes is too expensive to repeat.
            if len(waiting) == self._nodes:
                nodes = (await client.list(NODES, page_size=_PAGE)).items
                waiting.difference_update(node.metadata.name for node in nodes if scale._is_usable(node))
            for name in sorted(waiting):
                if not scale._is_usable(await client.get(NODES, name)):
                    return False
                waiting.remove(name)
            return True

        await self._wait_for(are_usable)

    def down(self, *flags: str) -> None:
        """Stop the cluster."""
        scale._minik8s("down", *self._where, *flags)

    async def run_pods(self, name: str, count: int) -> None:
        """Create a Deployment, and wait until its pods are ready."""
        document = scale._deployment(count)
        document["metadata"]["name"] = document["spec"]["selector"]["matchLabels"]["app"] = name

        async def are_ready(client: Client) -> bool:
            try:
                status = (await client.get(DEPLOYMENTS, name, namespace=_NAMESPACE)).status
            except StatusError as error:
                if error.reason == "NotFound":
                    await client.create(DEPLOYMENTS, document, namespace=_NAMESPACE)
                raise
            return (status.readyReplicas or 0) >= count

        await self._wait_for(are_ready)

    async def restart(self, component: str) -> None:
        """Kill a component, and wait until it is ready again and a new pod runs."""
        killed = self._processes()[component]
        killed.kill(signal.SIGKILL)
        await self._wait_until_healthy(component, killed)
        await self.run_pods(f"{_PROBE}-{component}", 1)

    def components(self) -> list[str]:
        """Return the first component of each kind."""
        kinds: dict[str, str] = {}
        for name in self._processes():
            kinds.setdefault(name.rstrip("-0123456789"), name)
        return list(kinds.values())

    async def ready_pods(self) -> set[str]:
        """Return the UIDs of the Deployment's pods that are ready and have never restarted."""

        async def read(client: Client) -> set[str]:
            pods = await client.list(PODS, namespace=_NAMESPACE, label_selector=f"app={scale._NAME}", page_size=_PAGE)
            return {
                pod.metadata.uid
                for pod in pods.items
                if any(each.ready and not each.restartCount for each in pod.status.containerStatuses or ())
            }

        uids: set[str] = await scale.with_client(self._plane(), read)
        return uids

    async def lost_nodes(self) -> int:
        """Return how often the controllers have reported a node as lost."""

        async def read(client: Client) -> int:
            events = await client.list(EVENTS, field_selector="reason=NodeNotReady,involvedObject.kind=Node")
            return len(events.items)

        count: int = await scale.with_client(self._plane(), read)
        return count

    @contextlib.asynccontextmanager
    async def step(self, name: str) -> AsyncIterator[None]:
        """Measure a step. CPU times are in seconds, memory is in MiB."""
        before = {process: cpu_s(process.pid) for process in self._processes().values()}
        begun_s = time.monotonic()
        yield
        seconds, processes = time.monotonic() - begun_s, self._processes()
        used = {component: cpu_s(each.pid) - before.get(each, 0) for component, each in processes.items()}
        memory = self._plane().memory_mib() if processes else {}
        self.steps[name] = {"seconds": seconds, "cpu_s": _by_kind(used), "memory_mib": _by_kind(memory)}
        self._report(name, self.steps[name])

    async def _wait_until_healthy(self, component: str, killed: Process) -> None:
        check = partial(check_component_health, self._record(), self._certificates(), component)
        async with asyncio.timeout(_RESTART_S):
            while True:
                process = self._processes().get(component)
                if process and process != killed and await asyncio.to_thread(check, process.pid) == "ok":
                    return
                await asyncio.sleep(_HEALTH_S)

    async def _wait_for(self, condition: Callable[[Client], Awaitable[bool]]) -> None:
        plane = self._plane()

        async def is_met(client: Client) -> bool:
            with contextlib.suppress(StatusError):  # A server may be restarting.
                return await condition(client)
            return False

        await scale.with_client(plane, lambda client: scale._poll(plane, partial(is_met, client)))

    def _record(self) -> Cluster:
        record = load_cluster(self._directory)
        assert record
        return record

    def _certificates(self) -> ClusterCertificates:
        return ClusterCertificates(self._record(), self._directory / "pki")

    def _processes(self) -> dict[str, Process]:
        state = read_state(self._directory)
        return {task.name: task.process for task in state.tasks if task.process} if state else {}

    def _plane(self) -> ControlPlane:
        state = read_state(self._directory)
        assert state
        pids = {name: [each.pid] for name, each in (self._processes() | {"supervisor": state.supervisor}).items()}
        return ControlPlane(self._record().api_url, client_context(self._certificates().admin_identity()), "", pids)


def _by_kind(figures: dict[str, float]) -> dict[str, float]:
    """Add up the figures of components such as store-0 and store-1."""
    sums: dict[str, float] = defaultdict(float)
    for name, figure in figures.items():
        sums[name.rstrip("-0123456789")] += figure
    return dict(sums)


async def measure(cluster: MeasuredCluster, pods: int, only: Collection[str]) -> Figures:
    """Make the steps, and return their figures, with the numbers of lost nodes and lost pods."""
    async with cluster.step("up"):
        await cluster.up()
    if "pods" in only:
        async with cluster.step("pods"):
            await cluster.run_pods(scale._NAME, pods)
    before = await cluster.ready_pods()
    for component in cluster.components() if "restarts" in only else ():
        async with cluster.step(f"restart {component}"):
            await cluster.restart(component)
    if "down" in only:
        async with cluster.step("down"):
            cluster.down()
        async with cluster.step("up again"):
            await cluster.up()
            await cluster.run_pods(_PROBE, 1)
    lost_pods = len(before - await cluster.ready_pods())
    return {"steps": cluster.steps, "lost_nodes": await cluster.lost_nodes(), "lost_pods": lost_pods}


def run(
    nodes: int,
    pods: int,
    only: Collection[str] = STEPS,
    flags: Sequence[str] = (),
    report: Callable[[str, Figures], None] = lambda name, figures: None,
) -> Figures:
    """Return the figures of a new cluster. `report` gets those of each step when it ends."""
    with tempfile.TemporaryDirectory(prefix="minik8s-bench-nodes-") as place:
        cluster = MeasuredCluster(Path(place), nodes, flags, report)
        try:
            return asyncio.run(measure(cluster, pods, only))
        finally:
            cluster.down("--delete")


def step_lines(name: str, figures: Figures) -> Iterator[str]:
    """Return the lines that people read about a step, with its largest components."""
    cpu, memory = figures["cpu_s"], figures["memory_mib"]
    yield f"{name:<24}{figures['seconds']:>8.1f} s{sum(cpu.values()):>8.1f} s of CPU{sum(memory.values()):>8.0f} MiB"
    for kind in sorted(cpu, key=lambda kind: -cpu[kind]):
        if name in ("up", "pods", "up again") or cpu[kind] >= max(1.0, sum(cpu.values()) / 10):
            yield f"  {kind:<32}{cpu[kind]:>8.1f} s{memory.get(kind, 0):>15.0f} MiB"


def main() -> None:
    """Print each step when it ends, or one line of JSON."""
    parser = argparse.ArgumentParser(
        prog="scripts/bench nodes", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--nodes", type=int, default=10_000)
    parser.add_argument("--pods", type=int, default=10_000, help="at most 110 for each node")
    parser.add_argument("--only", default=",".join(STEPS), help="the steps after the start")
    parser.add_argument("--json", action="store_true")
    parser.add_argument("flags", nargs="*", help="further arguments of `minik8s up`, after --")
    args = parser.parse_args()

    def report(name: str, figures: Figures) -> None:
        print("\n".join(step_lines(name, figures)), file=sys.stderr if args.json else sys.stdout, flush=True)

    results = run(args.nodes, args.pods, args.only.split(","), args.flags, report)
    print(json.dumps(results) if args.json else f"lost: {results['lost_nodes']} nodes, {results['lost_pods']} pods")


if __name__ == "__main__":
    main()
