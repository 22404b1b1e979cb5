"""The two clusters of `failover_deployments`, and how each instance in them gets its faults."""

import asyncio
import contextlib
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from minik8s.client.transport_rest import RestTransport
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.faults.faults import ClusterFaultInjector
from minik8s.cluster.faults.outage import OutageProbe
from minik8s.cluster.processes.supervisor_state import log_path, read_state
from minik8s.kit.crypto.tls import client_context
from tests.bench import reference
from tests.bench.failover_sides import CLIENT_TIMEOUT_S, KubeApiServer, fail_member_of_etcd, load_balancer
from tests.chaos.cluster import Cluster as Members
from tests.chaos.links import Links
from tests.e2e.harness import Cluster

TARGETS = (
    *("leader", "store-0", "store-1", "store-2", "apiserver-0", "apiserver-1"),
    *("scheduler", "scheduler-1", "controllers", "controllers-1"),
)
FAULTS = ("killed", "frozen", "cut", "cut-one-way", "slow")
_UPSTREAM_PROGRAMS = {"scheduler": "kube-scheduler", "controllers": "kube-controller-manager"}
_UPSTREAM_LEASE_S = 15.0


@dataclass(frozen=True)
class Trial:
    """One fault of one instance. Servers are cut off from the store or delayed to it, and others to everything."""

    target: str
    fault: str
    direction: str  # of a cut in one direction
    lasts_s: float
    delay_s: float  # of a slow instance


@dataclass(frozen=True)
class FaultyCluster:
    """A cluster under test. At the end of a `fault`'s block, its target is healthy again."""

    url: str  # of the load balancer
    server_urls: list[str]
    connect: Callable[[str], RestTransport]
    fault: Callable[[Trial], AbstractAsyncContextManager[None]]
    is_leader: Callable[[str], Awaitable[bool]]
    lease_s: float


@contextlib.asynccontextmanager
async def ours(directory: Path) -> AsyncIterator[FaultyCluster]:
    """A cluster of `minik8s up` with one simulated node."""
    cluster = Cluster(directory)
    try:
        await asyncio.to_thread(cluster.up, "--engine=fake", "--nodes=1", "--no-cloud", "--fault-injection")
        record, state = load_cluster(cluster.directory), read_state(cluster.directory)
        assert record and state
        tls = client_context(ClusterCertificates(record, cluster.directory / "pki").admin_identity())
        faults = ClusterFaultInjector(record, cluster.directory, measures_outages=False)

        @contextlib.asynccontextmanager
        async def fault(trial: Trial) -> AsyncIterator[None]:
            begin = {
                "killed": faults.killed,
                "frozen": faults.keep_paused,
                "cut": faults.keep_partitioned,
                "cut-one-way": partial(faults.keep_partitioned, direction=trial.direction),
                "slow": partial(faults.keep_delayed, delay_s=trial.delay_s),
            }[trial.fault]
            with begin(trial.target):  # It blocks the event loop only while nothing is measured.
                yield

        async def is_leader(target: str) -> bool:
            component = target.partition("-")[0]
            if component in _UPSTREAM_PROGRAMS:
                return target == max(record.elected(component), key=partial(_last_election, cluster.directory))
            return target in ("leader", OutageProbe(record, cluster.directory).wait_for_leader().name)

        scheduler = next(task.command for task in state.tasks if task.name == "scheduler")
        yield FaultyCluster(
            record.api_url,
            [f"https://{record.outer_ip}:{record.ports[f'{name}/rest']}" for name in record.apiserver_names],
            partial(RestTransport, tls=tls, timeout_s=CLIENT_TIMEOUT_S),
            fault,
            is_leader,
            float(scheduler[scheduler.index("--leader-elect-lease-duration") + 1].removesuffix("s")),
        )
    finally:
        cluster.minik8s("down", "--delete", check=False)


def _last_election(directory: Path, name: str) -> str:
    """Return the last line in which an instance has logged its election. It begins with the time."""
    return max(
        (line for line in log_path(directory, name).read_text().splitlines() if "became leader" in line), default=""
    )


def is_comparable(trial: Trial) -> bool:
    """Whether upstream's programs can get this fault here: only some of their connections pass through relays."""
    component = trial.target.partition("-")[0]
    if component in _UPSTREAM_PROGRAMS:
        return trial.fault in ("killed", "frozen")
    return trial.fault in ("killed", "frozen", "cut") or (trial.fault == "cut-one-way" and component != "apiserver")


@contextlib.asynccontextmanager
async def upstream(programs: Path, directory: Path) -> AsyncIterator[FaultyCluster]:
    """Three members of etcd, and two instances each of upstream's components, behind the load balancer of minik8s."""
    members = Members(directory, kind="etcd")
    links = Links(members)
    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context(links)
        await stack.enter_async_context(members)
        await members.settled()
        servers = [KubeApiServer(directory / f"api-{number}") for number in range(2)]
        for server in servers:
            await stack.enter_async_context(server.running(programs, members, has_relays=True))
        for server in servers:
            await asyncio.to_thread(reference.wait_until_started, server.url)
        url = stack.enter_context(load_balancer(servers, directory))
        await asyncio.to_thread(reference.wait_until_started, url)
        flags = [f"--kubeconfig={reference.write_kubeconfig(directory, url)}", "--secure-port=0"]
        instances = {}
        for component, program in _UPSTREAM_PROGRAMS.items():
            for name in (component, f"{component}-1"):
                instances[name] = ElectedProgram([str(programs / program), *flags], directory / f"{name}.log")
                await stack.enter_async_context(instances[name].running())
        nodes = [sys.executable, "-m", "tests.bench.idle_nodes", url, reference.TOKEN, "1", "short"]
        await stack.enter_async_context(ElectedProgram(nodes, directory / "nodes.log").running())

        async def member_name(target: str) -> str:
            return await members.leader() if target == "leader" else members.names[int(target[-1])]

        @contextlib.asynccontextmanager
        async def fault(trial: Trial) -> AsyncIterator[None]:
            if trial.target in instances:
                failing = instances[trial.target].failing(trial.fault)
            elif trial.target.startswith("apiserver"):
                failing = servers[int(trial.target[-1])].failing(trial.fault)
            else:
                name = await member_name(trial.target)
                failing = fail_member_of_etcd(members, links, name, trial.fault, trial.direction)
            async with failing:
                yield

        async def is_leader(target: str) -> bool:
            if target in instances:
                return instances[target].is_leader
            return not target.startswith("apiserver") and await member_name(target) == await members.leader()

        connect = partial(RestTransport, tls=reference.tls(), bearer_token=reference.TOKEN, timeout_s=CLIENT_TIMEOUT_S)
        yield FaultyCluster(url, [server.url for server in servers], connect, fault, is_leader, _UPSTREAM_LEASE_S)


class ElectedProgram:
    """A program that is started again when it exits, as upstream's do when they lose their Lease."""

    def __init__(self, line: list[str], log: Path) -> None:
        self._line, self._log = line, log
        self._process: subprocess.Popen[bytes]
        self._stays_down = False

    @property
    def is_leader(self) -> bool:
        return "successfully acquired lease" in self._log.read_text(errors="replace").lower()

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        self._start()
        restarts = asyncio.create_task(self._restart_after_exits())
        try:
            yield
        finally:
            restarts.cancel()
            self._process.kill()
            self._process.wait()

    @contextlib.asynccontextmanager
    async def failing(self, how: str) -> AsyncIterator[None]:
        """Keep it killed or frozen within the block."""
        self._stays_down = True
        self._process.send_signal(signal.SIGKILL if how == "killed" else signal.SIGSTOP)
        try:
            yield
        finally:
            self._process.kill()  # A leader that thaws would lead beside its successor, until it exits by itself.
            self._process.wait()
            self._start()
            self._stays_down = False

    def _start(self) -> None:
        with self._log.open("wb") as output:
            self._process = subprocess.Popen(self._line, stdout=output, stderr=subprocess.STDOUT)

    async def _restart_after_exits(self) -> None:
        while True:
            await asyncio.sleep(0.5)
            if self._process.poll() is not None and not self._stays_down:
                self._start()
