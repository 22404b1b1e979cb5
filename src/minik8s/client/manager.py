"""Runs the controllers of a process: shared informers, one Lease, and a queue with workers for each controller.

Informers always run, so that a standby process starts with full caches. A new leader first reads the server's revision.
Each controller starts when the caches that it reads contain everything that the previous leader wrote. If there
was no other leader since this process's last term, it goes on without the kinds that are broken, as it did then.
"""

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from prometheus_client import CollectorRegistry, Counter, Gauge

from minik8s.api.coordination_v1 import LEASES
from minik8s.api.errors import StatusError
from minik8s.client.client import running_controller
from minik8s.client.context import Context, ControllerConfig, Reconciler, Watch
from minik8s.client.controller import Controller
from minik8s.client.informer import Handler, Informer, stale_watches_error
from minik8s.client.leader import LeaderElection
from minik8s.client.workqueue import WorkQueue
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

_STEP_OBJECTS = 2000  # how many objects a new leader enqueues before it lets other tasks run
_BROKEN_CHECK_S = 1.0  # how often to check whether a kind that a controller waits for has turned out to be broken


class _ConnectedWatch(NamedTuple):
    """A watch of a controller, with the informer that feeds it and the queue that it fills."""

    queue: WorkQueue
    watch: Watch
    informer: Informer[Any]


class Manager:
    """Runs the controllers of the component `name`. Of several processes with the same Lease, one is active."""

    def __init__(
        self,
        name: str,
        context: Context[Any],
        controllers: Iterable[Any],
        *,
        lease: str,
        identity: str,
        slow_after_s: float | None = None,
    ) -> None:
        """`controllers` are classes that take the context. `slow_after_s` is that of `Controller`."""
        self.name = name
        self._slow_after_s = slow_after_s
        self.registry = CollectorRegistry()
        self._context = context
        self._config: ControllerConfig = context.config
        self._client = context.client
        self._rng = context.rng
        self._depth_gauge = Gauge("workqueue_depth", "Keys waiting", ["name"], registry=self.registry)
        self._adds_counter = Counter("workqueue_adds", "Keys added", ["name"], registry=self.registry)
        self._election = LeaderElection(
            context.client,
            lease,
            identity=identity,
            clock=context.clock,
            rng=context.rng,
            timing=self._config.timing,
        )

        self._watches: list[_ConnectedWatch] = []
        self._queues: dict[str, WorkQueue] = {}
        self.followed: dict[Informer[Any], asyncio.Task[None]] = {}  # for kinds that controllers added while running
        self._context.follow = self._add_dynamic_watch
        self._context.unfollow = self._remove_dynamic_watch
        self._on_elected: list[Callable[[], None]] = []
        self._on_resumed: list[Callable[[], None]] = []
        self._informers_by_controller: dict[Controller, list[Informer[Any]]] = {}
        self._sync_timeouts_s: dict[str, float] = {}  # by the name of the controller

        for controller_class in controllers:
            # The context collects in `asked` the informers that are requested while a controller is built.
            context.asked.clear()
            controller = self._build_controller(controller_class(context))
            self._informers_by_controller[controller] = list(context.asked)
        self.loops = list(self._informers_by_controller)  # the control loop of each controller

    @property
    def informers(self) -> Mapping[str, Informer[Any]]:
        """The informers by the plural name of their kind."""
        return self._context.informers

    def checks(self) -> Mapping[str, Check]:
        """The checks for /readyz."""
        return {
            "informer-sync": self._informer_sync_error,
            "watches": self._stale_watches_error,
            "leader-election": self._election.lost_lease_error,
        }

    async def run(self) -> None:
        """Run informers and controllers until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            for informer in self.informers.values():
                tasks.create_task(informer.run())
            tasks.create_task(self._context.events.run())
            if self._config.leader_elect:
                await self._election.run(
                    self._run_as_leader,
                    stale_watches=self._stale_watches_error,
                    sees_all=lambda: all(informer.is_current for informer in self.informers.values()),
                )
            else:
                await self._run_as_leader()

    async def _run_as_leader(self) -> None:
        """Run the controllers, as leader."""
        revision = await self._fetch_current_revision()
        callbacks = self._on_resumed if self._election.is_resumed else self._on_elected
        for callback in callbacks:
            callback()

        async with asyncio.TaskGroup() as tasks:
            cache_waits = {}
            for informer in self.informers.values():
                cache_waits[informer] = tasks.create_task(self._wait_for_cache_revision(informer, revision))
            for controller, informers in self._informers_by_controller.items():
                own_cache_waits = {informer: cache_waits[informer] for informer in informers}
                tasks.create_task(self._run_controller_after_sync(controller, own_cache_waits))

    async def _run_controller_after_sync(
        self, controller: Controller, cache_waits: dict[Informer[Any], asyncio.Task[None]]
    ) -> None:
        await self._wait_for_caches(cache_waits, self._sync_timeouts_s.get(controller.name))
        await self._enqueue_all_objects(controller.queue)
        running_controller.set(controller.name)
        await controller.run()

    async def _wait_for_caches(
        self, cache_waits: dict[Informer[Any], asyncio.Task[None]], timeout_s: float | None
    ) -> None:
        """Wait for the caches that a controller reads, except for broken ones that it can do without."""

        def is_needed(informer: Informer[Any]) -> bool:
            if not informer.is_broken:
                return True
            has_led_with_it = self._election.is_resumed and informer.synced.is_set()
            return not (timeout_s or has_led_with_it)

        def unfinished_waits() -> list[asyncio.Task[None]]:
            return [task for informer, task in cache_waits.items() if not task.done() and is_needed(informer)]

        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                while waits := unfinished_waits():
                    await asyncio.wait(waits, timeout=_BROKEN_CHECK_S)

    async def _enqueue_all_objects(self, queue: WorkQueue) -> None:
        """Add the keys of all watched objects, to process the changes during the previous leader's term again."""
        shared_informers = set(self.informers.values())
        own_watches = [connected for connected in self._watches if connected.queue is queue]
        for _, watch, informer in own_watches:
            for number, name in enumerate(list(informer.items), 1):
                is_still_watched = informer in shared_informers or informer in self.followed
                obj = informer.get(name)
                if is_still_watched and obj is not None:
                    for key in watch.keys(obj):
                        queue.add(key)
                if number % _STEP_OBJECTS == 0:
                    await asyncio.sleep(0)  # Let the Lease be renewed.

    async def _fetch_current_revision(self) -> int:
        """Return the server's current revision, and retry until it responds."""
        backoff = Backoff(self._rng)
        while True:
            try:
                return await self._client.current_revision(LEASES)
            except StatusError as error:
                log.info("waiting for the server's revision", error=error.message)
                await asyncio.sleep(backoff.next_delay_s())

    async def _wait_for_cache_revision(self, informer: Informer[Any], revision: int) -> None:
        """Wait until an informer's cache has reached the revision."""
        await informer.synced.wait()
        while True:
            try:
                return await informer.reach(revision, expects_event=False)
            except (StatusError, TimeoutError) as error:
                log.info("waiting for a cache", kind=informer.kind.name, error=str(error))
            revision = min(revision, await self._fetch_current_revision())  # It falls if the store is restored.

    def _build_controller(self, reconciler: Reconciler) -> Controller:
        """Create the queue and workers of a controller, and the handlers that fill the queue."""
        queue = WorkQueue(self._rng)
        watches = tuple(reconciler.watches())
        if on_elected := getattr(reconciler, "on_elected", None):
            self._on_elected.append(on_elected)
            self._on_resumed.append(getattr(reconciler, "on_resumed", on_elected))

        adds = self._adds_counter.labels(reconciler.name)
        self._depth_gauge.labels(reconciler.name).set_function(lambda: len(queue))
        self._queues[reconciler.name] = queue
        for watch in watches:
            informer = self._context.informer(watch.kind)
            informer.add_handler(_make_enqueue_handler(watch, queue, adds))
            self._watches.append(_ConnectedWatch(queue, watch, informer))

        informers = {watch.kind.plural: self._context.informer(watch.kind) for watch in watches}
        if sync_timeout_s := getattr(reconciler, "sync_timeout_s", None):
            self._sync_timeouts_s[reconciler.name] = sync_timeout_s
            informers = {}  # Such a controller has no barrier.
        return Controller(
            reconciler.name,
            reconciler.reconcile,
            queue=queue,
            client=self._client,
            informers=informers,
            workers=max(self._config.workers, getattr(reconciler, "workers", 0)),
            slow_after_s=self._slow_after_s,
        )

    def _add_dynamic_watch(self, name: str, watch: Watch) -> Informer[Any]:
        """Watch a further kind for a running controller."""
        queue = self._queues[name]
        informer = self._context.new_informer(watch.kind)
        informer.add_handler(_make_enqueue_handler(watch, queue, self._adds_counter.labels(name)))
        self._watches.append(_ConnectedWatch(queue, watch, informer))
        self.followed[informer] = self._tasks.create_task(informer.run())
        return informer

    def _remove_dynamic_watch(self, informer: Informer[Any], *, is_gone: bool) -> None:
        """Stop watching a kind. If it was deleted, report all of its objects as deleted."""
        self.followed.pop(informer).cancel()
        if is_gone:
            informer.clear()
        self._watches = [connected for connected in self._watches if connected.informer is not informer]

    def _stale_watches_error(self) -> str | None:
        """Kinds that controllers added while running do not count: a broken webhook of one fails all candidates."""
        return stale_watches_error(self.informers.values())

    def _informer_sync_error(self) -> str | None:
        waiting = sorted(plural for plural, informer in self.informers.items() if not informer.synced.is_set())
        return f"not yet listed: {', '.join(waiting)}" if waiting else None


def _make_enqueue_handler(watch: Watch, queue: WorkQueue, adds: Counter) -> Handler:
    def handler(type_: str, old: Any, new: Any) -> None:
        if watch.is_relevant and not watch.is_relevant(type_, old, new):
            return
        keys = list(watch.keys(new))
        if old is not None and old is not new:  # An update may have moved the object away from its former keys.
            keys += watch.keys(old)
        if keys:
            adds.inc(len(keys))
            for key in keys:
                queue.add(key)

    return handler
