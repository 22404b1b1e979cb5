"""The faults of a cluster. Each lasts for a time of its own, or until it is cancelled, and then takes itself back."""

import asyncio
import contextlib
import itertools
import math
from collections.abc import Awaitable, Callable, Iterator, Sequence
from random import Random

from minik8s.control.apiserver.storage.store import StoreError
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.cluster.connections import SERVER_HOSTS, WRITES, HeldWrite
from tests.sim.cluster.history import SERVERS
from tests.sim.cluster.hosts import Host
from tests.sim.cluster.nodes import Node
from tests.sim.cluster.plan import Step
from tests.sim.cluster.stores import STORE, Quality
from tests.sim.cluster.weather import LOST, Lag, Mishaps, Refusal, lasting
from tests.sim.cluster.world import World

_DURATIONS_S = (0.3, 1, 1, 1, 2, 2, 2, 2, 3, 3, 6, 12, 20)  # The last one outlasts a Lease.
_BRIEF_DURATIONS_S = (0.1, 0.5, 1, 1, 2, 4)
_OUTWAIT_S = 11.5  # Components wait ten seconds for a cache.
_TAKEOVER_S = 19  # A Lease expires, and a candidate tries again.
_OUTCOMES = ("TooManyRequests", "InternalError", "ServiceUnavailable", "ServiceUnavailable", LOST, LOST)


class Fault:
    """One fault. With a held write, it strikes the component that is about to send it."""

    def __init__(self, world: World, step: Step, held: HeldWrite | None) -> None:
        self._world, self._step, self._held, self._rng = world, step, held, Random(step.seed)
        self._target = held and held.host
        durations_s = _BRIEF_DURATIONS_S if step.is_brief else _DURATIONS_S
        self._duration_s = math.inf if step.is_lasting else step.span_s or self._rng.choice(durations_s)

    async def lag(self) -> None:
        """Let some watches stand still, at one component or at all."""
        theme, rng = self._world.theme, self._rng
        changed = theme.samples[self._step.sample].kind.plural
        others = [other for other in theme.resources if other != changed] or [changed]
        resources = rng.choice(([changed], [rng.choice(others)], [rng.choice(others)], others, others))
        present = [*theme.components, *["kubelet"] * bool(theme.nodes)]
        components = rng.choice((dict.fromkeys(present), ["controllers"], [rng.choice(present)]))
        await self._hold_back(self._instances(*components), resources, passes=rng.choice((0, 0, 0, 1)))

    async def hide_step(self) -> None:
        """Keep a user's next step from all components, or all of it but its beginning."""
        theme = self._world.theme
        resources = [theme.samples[self._step.sample].kind.plural]
        passes = self._rng.choice((0, 0, 1, 1, 2))
        await self._hold_back(self._instances(*theme.components, "kubelet"), resources, passes=passes)

    async def outwait(self) -> None:
        self._duration_s = _OUTWAIT_S
        await self._hold_back(self._instances(*self._world.theme.components), self._world.theme.resources, passes=1)

    async def hide_write(self) -> None:
        """Let a write succeed, and keep it from its sender's cache."""
        self._held.release()
        await self._hold_back([self._held.host.name], [self._held.request.resource])

    async def stall_writes(self) -> None:
        """Hold all writes of a leader while its watches go on. Its events then arrive in the middle of its work."""
        world = self._world
        if leader := world.leader(self._rng.choice(world.theme.components)):
            lag = Lag(leader.name, WRITES, math.inf)
            self._duration_s += self._rng.choice((0, 2))  # Pods take their time to end.
            with world.delaying(leader.name, reorders=False, breaks_watches=False), lasting(world.weather.lags, lag):
                await self._last(f"the writes of {leader.name} are held back")

    async def mishaps(self) -> None:
        self._duration_s = math.inf
        with lasting(self._world.weather.mishaps, Mishaps(self._rng, _OUTCOMES, spares_pods=self._rng.random() < 0.5)):
            await self._last("single requests of components fail")

    async def skew(self) -> None:
        """Let each resource lag by a time of its own, so that a component sees changes in another order."""
        theme, rng = self._world.theme, self._rng
        component = rng.choice(("controllers", *theme.components))
        delays_s = {resource: rng.choice((0, 0.4, 0.8, 1.5)) for resource in theme.resources}
        await self._delay(self._instances(component), delays_s)

    async def reverse(self) -> None:
        """Let all components see objects before those that they depend on, which come earlier in the theme."""
        theme = self._world.theme
        places = {sample.kind.plural: place for place, sample in reversed(list(enumerate(theme.samples)))}
        delays_s = {resource: round(0.3 * (max(places.values()) - place), 1) for resource, place in places.items()}
        await self._delay(self._instances(*theme.components, "kubelet"), delays_s)

    async def lag_store(self) -> None:
        server = self._choose_server()
        delay_s = self._rng.choice((math.inf, 0.3, 1.5))
        with self._world.delaying(SERVERS), lasting(self._world.weather.lags, Lag(server, STORE, delay_s)):
            await self._last(f"the store's events for {server} {_lag_words(delay_s)}", server)

    async def worsen_routes(self) -> None:
        """Make the servers slow and lossy, and keep one behind the store. They are expected to work all the same."""
        rng, routes = self._rng, self._world.routes
        self._duration_s = math.inf
        trailing = rng.choice(SERVER_HOSTS)
        for server, route in routes.items():
            route.quality = Quality(
                latency_s=rng.choice((0.002, 0.01, 0.04)),
                trail_s=rng.choice((0.1, 0.4, 0.8, 1.5) if server == trailing else (0, 0, 0.05)),
                page_s=rng.choice((0.1, 0.3)),
                lost_responses=rng.choice((0, 0.1, 0.25)),
                broken_connections=rng.choice((0, 0.03)),
            )
        try:
            with self._world.delaying(SERVERS):
                await self._last(", ".join(f"{server} has {route.quality}" for server, route in routes.items()))
        finally:
            for route in routes.values():
                route.quality = Quality()

    async def break_store_watch(self) -> None:
        """Hold back the store's events for a server, and then lose them with the connection."""
        server = self._choose_server()
        with self._world.delaying(SERVERS), lasting(self._world.weather.lags, Lag(server, STORE, math.inf)):
            await self._last(f"the store's events for {server} are lost", server)
            self._world.routes[server].break_watches()

    async def cut_store(self, server: str = "") -> None:
        server = server or self._choose_server()
        with self._world.delaying(SERVERS), self._cutting([server], [STORE]):
            await self._last(f"{server} is cut off from the store", server)

    async def kill(self) -> None:
        """Kill a process. One with a held write has just sent it, or dies just before."""
        host = self._choose_host()
        if self._held and self._rng.random() < 0.6:
            self._held.release()
            await asyncio.sleep(0.0005)
        with self._world.delaying(host.name, reorders=False, breaks_watches=False):
            await self._keep_down(host, "is killed")

    async def restart(self) -> None:
        """Keep a leader or a kubelet down while a user acts. It then finds a state without its events."""
        world = self._world
        components = [*dict.fromkeys(world.theme.components), *world.nodes]
        component = components[self._step.choice % len(components)]
        self._target = world.hosts.get(component) or world.leader(component)
        await self.kill()

    async def fail_over(self) -> None:
        """Kill a leader while the watches of its standby stand still until after the takeover."""
        world, components = self._world, self._world.theme.components
        doubled = [component for component in components if components.count(component) > 1]
        if leader := doubled and world.leader(self._rng.choice(doubled)):
            self._target = leader
            standbys = [host.name for host in world.hosts.values() if host.component == leader.component]
            lags = [Lag(*watch, math.inf) for watch in itertools.product(standbys, world.theme.resources)]
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.kill())
                with world.lagging(*lags):
                    await asyncio.sleep(_TAKEOVER_S)

    async def restart_server(self) -> None:
        self._duration_s /= 4
        with self._world.delaying(SERVERS):
            await self._keep_down(self._world.hosts[self._choose_server()], "is killed")

    async def lose_leader(self) -> None:
        """Freeze or cut off the leading operator for longer than its Lease lasts."""
        self._duration_s, self._target = self._rng.uniform(2.8, 4.5), self._world.leader("operator")
        await self._rng.choice((self.freeze, self.freeze, self.cut))()

    async def freeze(self) -> None:
        """Stop a process with its timers. One with a held write sends it when it thaws."""
        host = self._choose_host()
        host.freeze()
        try:
            if self._held:
                self._held.release()
            with self._world.delaying(host.name):
                await self._last(f"{host.name} is frozen", host.name)
        finally:
            self._world.awoken_s[host.name] = self._world.scheduler.now_s
            host.thaw()

    async def cut(self) -> None:
        """Cut a host off from all others, or a client from one API server."""
        host = self._choose_host()
        others = [name for name in (*self._world.hosts, STORE, "user") if name != host.name]
        if host.component != SERVERS and not self._step.is_lasting and self._rng.random() < 0.4:
            others = [self._rng.choice(SERVER_HOSTS)]
        with self._world.delaying(host.name), self._cutting([host.name], others):
            await self._last(f"{host.name} is cut off from {others[0] if len(others) == 1 else 'all'}", host.name)

    async def lose_responses(self) -> None:
        if self._held:
            self._held.loses_response = True
            self._world.scheduler.tell("its response is lost")
            await self.hide_write()
            return
        host = self._choose_host()
        with self._world.delaying(host.name, reorders=False), lasting(self._world.weather.losses, (host.name, 0.3)):
            await self._last(f"some writes of {host.name} get no response")

    async def fail_requests(self) -> None:
        """Refuse reads and writes of a client, as a server does that is overloaded, or whose webhook fails."""
        host = self._choose_host()
        reason = self._rng.choice(("TooManyRequests", "InternalError", "ServiceUnavailable"))
        refusal = Refusal(host.name, reason, share=self._rng.choice((0.3, 0.6)))
        with self._world.delaying(host.name, reorders=False), lasting(self._world.weather.refusals, refusal):
            if self._held:
                self._held.release()
            await self._last(f"some requests of {host.name} fail with {reason}")

    async def break_connections(self) -> None:
        host = self._choose_host()
        self._world.scheduler.tell(f"the connections of {host.name} break")
        with self._world.delaying(host.name):
            for socket in list(host.process.sockets if host.process else ()):
                socket.close()

    async def compact(self) -> None:
        """Compact the store while an API server is cut off from it."""
        server = self._choose_server()
        await self.cut_store(server)
        self._world.routes[server].break_watches()
        self._world.scheduler.tell("the store is compacted")
        if not self._world.theme.has_raft:
            with contextlib.suppress(StoreError):  # Nothing was written since the last time.
                await self._world.store.connect().compact(rpc.CompactionRequest(revision=self._world.history.revision))

    async def restore(self) -> None:
        await self._world.store.wait_for_history()
        restore = self._world.store.back_up()
        with self._world.delaying(SERVERS):
            try:
                await self._last("a backup is taken, and kept")
            finally:
                await self._world.store.wait_for_history()
                self._world.scheduler.tell("the store is restored from the backup")
                restore()

    async def reboot(self) -> None:
        """Stop a kubelet, or all of them, as for an upgrade. A runtime may lose all pods meanwhile."""
        nodes = list(self._world.nodes.values())
        loses_pods = self._rng.random() < 0.35
        async with asyncio.TaskGroup() as tasks:
            for node in self._rng.choice((nodes, nodes, [self._rng.choice(nodes)])):
                tasks.create_task(self._stop_kubelet(node, loses_pods=loses_pods))

    async def lose_node(self) -> None:
        """Cut a node off, or all of them, for longer than the controllers wait. The containers run on."""
        self._duration_s = max(self._duration_s, self._rng.choice((60, 100)))
        names = self._rng.choice((["n0"], ["n0"], list(self._world.nodes)))
        with contextlib.ExitStack() as stack, self._cutting(names, SERVER_HOSTS):
            for name in names:
                stack.enter_context(self._world.delaying(name))
            await self._last(f"the servers are out of reach for {' and '.join(names)}", *names)

    async def fail_webhooks(self) -> None:
        with lasting(self._world.weather.outages, "webhook"):
            await self._last("webhooks fail", "webhook")

    async def fail_driver(self) -> None:
        """Let one of the driver's next calls fail, and all others of its name."""
        for _ in range(self._rng.choice((1, 1, 2, 3))):
            call, _ = await self._world.driver.next_call()
        self._duration_s *= 3
        with lasting(self._world.weather.outages, call.name):
            await self._last(f"the driver fails {call.name}")

    async def kill_member(self) -> None:
        store, name = self._world.store, self._choose_member()
        if store.members.machines[name].process:
            store.kill(name, cuts_power=self._rng.random() < 0.5)
            try:
                with self._world.delaying(SERVERS):
                    await self._last(f"the store's member {name} is killed")
            finally:
                store.start(name)

    async def freeze_member(self) -> None:
        machine = self._world.store.members.machines[self._choose_member()]
        if process := machine.process:
            process.pause()
            try:
                with self._world.delaying(SERVERS):
                    await self._last(f"the store's member {machine.name} is frozen")
            finally:
                if machine.process is process:
                    process.resume()

    async def cut_member(self) -> None:
        name = self._choose_member()
        with self._world.delaying(SERVERS), self._cutting([name], list(self._world.store.members.machines)):
            await self._last(f"the store's member {name} is cut off from its peers")

    def _instances(self, *components: str) -> list[str]:
        return [host.name for host in self._world.hosts.values() if host.component in components]

    async def _delay(self, hosts: Sequence[str], delays_s: dict[str, float]) -> None:
        with self._world.lagging(*(Lag(host, *lag) for host, lag in itertools.product(hosts, delays_s.items()))):
            await self._last(f"the watches at {', '.join(hosts)} are late by the seconds {delays_s}")

    async def _hold_back(self, hosts: Sequence[str], resources: Sequence[str], *, passes: int = 0) -> None:
        now_s = self._world.scheduler.now_s
        lags = [Lag(*watch, math.inf, passes, now_s) for watch in itertools.product(hosts, resources)]
        story = f"the watches of {', '.join(resources)} at {', '.join(hosts)} are held back"
        with self._world.lagging(*lags):
            await self._last(f"{story} after {passes} events" if passes else story)

    async def _stop_kubelet(self, node: Node, *, loses_pods: bool) -> None:
        with self._world.delaying(node.name, reorders=False):
            if loses_pods:
                await self._keep_down(node.kubelet, "reboots", node.lose_pods)
            else:
                await self._keep_down(node.kubelet, "has no kubelet")

    def _choose_host(self) -> Host:
        """Choose a host, and prefer leaders. A lasting fault leaves an instance of each component."""
        if self._target:
            return self._target
        world, components = self._world, [SERVERS, SERVERS, *self._world.theme.components]
        if self._step.is_lasting:
            components = [component for component in components if components.count(component) > 1]
        component = self._rng.choice(components if self._step.is_lasting else [*components, *world.nodes])
        if component == SERVERS:
            return world.hosts[self._choose_server()]
        instances = [host for host in world.hosts.values() if component in (host.component, host.name)]
        return (self._rng.random() < 0.8 and world.leader(component)) or self._rng.choice(instances)

    def _choose_server(self) -> str:
        """Prefer an API server that is in trouble already. Little happens while both are."""
        troubled = [server for server in SERVER_HOSTS if not self._world.serves(server)]
        return self._rng.choice(troubled if troubled and self._rng.random() < 0.9 else SERVER_HOSTS)

    def _choose_member(self) -> str:
        members = self._world.store.members
        leader = members.leader()
        return leader.name if leader and self._rng.random() < 0.6 else self._rng.choice(list(members.machines))

    async def _keep_down(self, host: Host, story: str, meanwhile: Callable[[], Awaitable[None]] | None = None) -> None:
        host.kill()
        try:
            if meanwhile:
                await meanwhile()
            await self._last(f"{host.name} {story}", host.name)
        finally:
            host.revive()

    @contextlib.contextmanager
    def _cutting(self, side: Sequence[str], other_side: Sequence[str]) -> Iterator[None]:
        pairs = [(here, there) for here in side for there in other_side]
        directions = [*pairs, *(pair[::-1] for pair in pairs)]
        self._world.network.cuts.update(directions)
        try:
            yield
        finally:
            self._world.network.cuts.subtract(directions)

    async def _last(self, story: str, *disabled: str) -> None:
        """Wait for the end of the fault. Nothing is expected of what it has `disabled`."""
        duration = "from now on" if self._duration_s == math.inf else f"for {self._duration_s:g} s"
        self._world.scheduler.tell(f"{story} {duration}")
        with lasting(self._world.weather.disabled, *disabled):
            await asyncio.sleep(min(self._duration_s, 1e6))


def _lag_words(delay_s: float) -> str:
    return "are held back" if delay_s == math.inf else f"are {delay_s} s late"


FAULTS: dict[str, Callable[[Fault], Awaitable[None]]] = {
    name.replace("_", " "): fault for name, fault in vars(Fault).items() if not name.startswith("_")
}
