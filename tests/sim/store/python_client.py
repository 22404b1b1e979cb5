"""Programs that use the real Python client. Their connections break so often that most writes are retried."""

import asyncio
import contextlib
import functools
import itertools
import random
from collections.abc import Coroutine, Iterator
from types import SimpleNamespace
from typing import Any
from unittest import mock

from minik8s.store import client as api
from minik8s.store.client import async_client, lease, watch, watch_feed, writer
from minik8s.store.client.attempts import Attempts
from minik8s.store.client.member_links import MemberLink
from minik8s.store.client.settings import ConnectionSettings
from tests.helpers.clocks import BootedClock
from tests.sim.store.auth_model import ROOT
from tests.sim.store.calls import Client
from tests.sim.store.client_rules import ClientOperation, ClientRules, model_key_value, session_ttl_s
from tests.sim.store.client_transport import STRANGER, SimulatedTransport
from tests.sim.store.processes import ProcessLoop
from tests.sim.store.requests import KEYS, PASSWORDS, USERS, Requests
from tests.sim.store.retry_faults import disturb_retry
from tests.sim.store.world import World

_ENDPOINTS = tuple(f"m{number}" for number in range(6))


async def use_python_client(actor: Client) -> None:
    """One task writes, and leaves the store to the faults of the world."""
    await in_own_process(actor.world, PythonProgram(actor).run(tasks=1, pause=2))


async def strain_python_client(actor: Client) -> None:
    """Several tasks share a client, and the store changes between an attempt and its retry."""
    rng = actor.rng
    has_users = actor.world.settings.has_users
    program = PythonProgram(actor, user=rng.choice(("", ROOT, ROOT, *USERS)) if has_users else "")
    program.transport.meanwhile = functools.partial(disturb_retry, actor, program.transport)
    await in_own_process(actor.world, program.run(tasks=rng.choice((1, 2, 3, 3)), pause=1))


async def in_own_process(world: World, work: Coroutine[None, None, None]) -> None:
    ended = asyncio.Event()
    process = ProcessLoop(world.scheduler)
    process.pid = 1
    process.spawn(work).add_done_callback(lambda task: ended.set())
    await ended.wait()


@contextlib.contextmanager
def client_seams() -> Iterator[None]:
    """Give the client simulated process ids, and sets whose order does not depend on addresses."""
    numbers = itertools.count()
    system = SimpleNamespace(getpid=lambda: getattr(asyncio._get_running_loop(), "pid", 1))

    def number_of(instance: object) -> int:
        return vars(instance).setdefault("simulated_hash", next(numbers))

    with contextlib.ExitStack() as stack:
        for module in (lease, watch, watch_feed, writer):
            stack.enter_context(mock.patch.object(module, "os", system, create=True))
        for kind in (Attempts, watch_feed.WatchFeed, api.AsyncWatch, api.AsyncLease):
            stack.enter_context(mock.patch.object(kind, "__hash__", number_of))
        stack.enter_context(mock.patch.object(MemberLink, "__hash__", lambda link: link.channel.number))
        yield


class PythonProgram:
    """A client with its transport and its rules. Without a user, it has root's certificate."""

    def __init__(self, actor: Client, user: str = "") -> None:
        self._actor = actor
        self._world = world = actor.world
        self._rng = rng = actor.rng
        self._lock: api.AsyncLock | None = None
        self.rules = ClientRules(world)
        self.transport = SimulatedTransport(world, rng, "" if user else ROOT, self.rules.check_request)
        names = [machine.name for machine in world.members()]
        others = [rng.choice((STRANGER, *_ENDPOINTS))]
        self._endpoints = tuple(dict.fromkeys([*rng.sample(names, len(names)), *others]))
        with mock.patch.multiple(
            async_client,
            load_settings=lambda target: ConnectionSettings(self._endpoints, None, user, PASSWORDS[0]),
            AsyncioTransport=lambda tls: self.transport,
            MachineClock=lambda: BootedClock(world.loop, 100),
            system_random=lambda: random.Random(rng.random()),
        ):
            self.client = api.AsyncStoreClient(timeout_s=5, attempt_timeout_s=rng.choice((1, 2)))

    async def run(self, *, tasks: int, pause: float) -> None:
        self.transport.loss_share = self._rng.choice((0.3, 0.5))
        async with self.client:
            sideline = self._rng.choice((self._watch, self._hold_locks, None, None))
            works = [self._write(pause, may_fork=tasks == 1 and not sideline) for _ in range(tasks)]
            await asyncio.gather(*works, *([sideline()] if sideline else []))
            await self._write_in_peace()

    async def call(self, name: str, *arguments: Any, timeout_s: float = 5, **options: Any) -> ClientOperation:
        """Call a method of the client that writes, and judge it."""
        world = self._world
        operation = ClientOperation(name, world.loop.time(), world.loop.time() + timeout_s, world.history.position)
        world.last_checks.append(functools.partial(self.rules.check_effects, operation))
        task = asyncio.current_task()
        self.rules.running[task] = operation
        try:
            operation.result = await getattr(self.client, name)(*arguments, timeout_s=timeout_s, **options)
            self.transport.has_stranger = name != "revoke_lease" or self.transport.has_stranger
        except api.StoreError as error:
            operation.error = error
        finally:
            del self.rules.running[task]
        if world.checks_rules:
            self.rules.check_end(operation)
        return operation

    async def _write(self, pause: float, *, may_fork: bool) -> None:
        rng = self._rng
        while not self._world.is_calm:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(rng.random() * 0.03 if rng.random() < 0.08 else None):
                    await self._write_once()
            if may_fork and rng.random() < 0.1:
                self._world.scheduler.reach("a fork of the Python client")
                self.rules.inherited_sessions.update(self.rules.last_writes)
                asyncio.get_running_loop().pid += 1
            await (asyncio.sleep(rng.uniform(0.7, 2.5)) if rng.random() < 0.04 else self._actor.pause(pause))

    async def _write_once(self) -> None:
        rng, requests = self._rng, Requests(self._actor)
        call = functools.partial(self.call, timeout_s=rng.choice((0.1, 0.3, 1, 4)))
        key, other = rng.sample(KEYS, 2)
        value = requests.put().get("value") or b"%x" % rng.getrandbits(32)
        puts = ["put"] * (10 if self._world.settings.lacks_sessions else 2)
        match rng.choice((*puts, "lease", "delete", "txn", "txn", "update", "revoke_lease")):
            case "put":
                await call("put", key, value, lock=rng.choice((None, self._lock)))
            case "lease":
                await call("put", key, value, **rng.choice(({"lease": requests.lease()}, {"ttl_s": 2})))
            case "delete":
                await call("delete", key, rng.choice((None, None, b"e")))
            case "txn":
                exists = api.Compare.version(key, ">", 0)
                success = [api.Put(key, value, prev_kv=True), api.Get(other, rng.choice((None, b"e")))]
                await call("txn", [exists], success, [api.Put(key, b"new"), api.Delete(other, prev_kv=True)])
            case "update":
                await self._update(call, key)
            case "revoke_lease":
                await call("revoke_lease", requests.lease())

    async def _update(self, call: Any, key: bytes) -> None:
        operation = await call("update", key, lambda kv: b"version %d" % (kv.version + 1 if kv else 1))
        for effect in operation.effects:
            if (kv := effect.events[0].kv).value != f"version {kv.version}":
                self._world.scheduler.fail("a client tells the truth", f"{operation}, and overwrites another change")

    async def _write_in_peace(self) -> None:
        """After the faults, a write succeeds although its response is lost, and the next one has its session."""
        world = self._world
        self.transport.loses_next_response = True
        for _ in range(6):
            first = await self.call("put", b"a", b"%x" % self._rng.getrandbits(32))
            is_reachable = any(machine.name in self._endpoints for machine in world.members())
            if not is_reachable or not isinstance(first.error, api.StoreUnavailable | api.OutcomeUnknown):
                break
        else:
            world.scheduler.fail("every waiter gets its answer", f"without faults, the Python client's {first}")
        second = await self.call("put", b"a", b"%x" % self._rng.getrandbits(32))
        is_fresh = second.started_s - first.started_s < session_ttl_s() / 4
        if first.result and first.writes[-1].write and is_fresh:
            methods = [sent.method for sent in second.requests if sent.method in ("Open", "Put")]
            if methods[:1] == ["Open"]:
                world.scheduler.fail("a client uses its sessions rightly", f"{second}, although it has a session")

    async def _watch(self) -> None:
        history = self._world.history
        while not self._world.is_calm:
            revision = history.state.kv.revision + 1
            try:
                async with self.client.watch(prefix="", start_revision=revision) as events:
                    while not self._world.is_calm:
                        if received := [model_key_value(event.kv) for event in await events.poll(0.5)]:
                            self._check_events(received, revision)
                            revision += 1
            except api.Compacted as error:
                if history.state.kv.compact_revision < revision:
                    self._world.scheduler.fail("a client tells the truth", f"a watch at {revision} raises {error!r}")
            except api.StoreError:
                await asyncio.sleep(0.5)

    def _check_events(self, received: list[Any], revision: int) -> None:
        self._world.scheduler.reach("an event for the Python client")
        if received != [event.kv for event in self._world.history.revisions.events_at(revision)]:
            self._world.scheduler.fail("a client tells the truth", f"a watch gives {received} for revision {revision}")

    async def _hold_locks(self) -> None:
        """The writers go on using a lock after its release."""
        while not self._world.is_calm:
            with contextlib.suppress(api.StoreError):
                async with self.client.lock("R", ttl_s=3, wait_s=1) as self._lock:
                    await self._lock.wait_until_lost(self._rng.uniform(0, 2))
            await asyncio.sleep(0.5)
