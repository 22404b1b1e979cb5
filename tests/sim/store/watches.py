"""A client with several watchers on one stream. `store.verify` judges each response when it is sent."""

import asyncio
from collections import deque
from typing import Any

from minik8s.tools.verify import history as h
from minik8s.tools.verify.watch_guarantees import WatchChecker
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.store import store_model
from tests.sim.store.auth_model import ROOT
from tests.sim.store.calls import TRY_AGAIN, Call, Client
from tests.sim.store.machines import MemberProcess
from tests.sim.store.messages import event_of, text
from tests.sim.store.requests import KEYS, Requests

_RULE = "a watch has no gap or repeat"


class WatchSession:
    """One stream. Its client may read slowly."""

    _call: Call

    def __init__(self, client: Client) -> None:
        self._client, self._world, self._requests = client, client.world, Requests(client)
        self._read_s = client.rng.choice((0, 0, 0.05, 0.5))
        self._requested: deque[tuple[rpc.WatchCreateRequest, int]] = deque()  # with the position of the history
        self._watchers: dict[int, tuple[WatchChecker, int]] = {}
        self._cancelled: set[int] = set()
        self._fragments: list[h.Event] = []
        self._awaits_progress = False

    async def run(self, at: MemberProcess | None = None) -> None:
        client, world = self._client, self._world
        self._call = call = await client.start("Watch", at, self._on_response, create_request=self._new_watcher())
        while not (call.done.is_set() or world.is_calm or self._requests.chance(0.03)):
            await client.pause(self._client.rng.choice((0.01, 2)))
            if self._requests.chance(0.4):
                self._awaits_progress = True
                call.send(rpc.WatchRequest(progress_request={}))
            elif len(self._watchers) + len(self._requested) < 3:
                if self._requests.chance(0.5):
                    await self._suspend_roles()
                call.send(rpc.WatchRequest(create_request=self._new_watcher()))
            elif self._requests.chance(0.4):
                self._cancelled.add(watch_id := client.rng.choice((*self._watchers, 99)))
                call.send(rpc.WatchRequest(cancel_request={"watch_id": watch_id}))
        if world.is_calm:
            revision = world.history.state.kv.revision
            await world.expect("every waiter gets its answer", lambda: self._what_is_due(revision))
        call.lose_connection()

    async def _suspend_roles(self) -> None:
        """Take the user's roles away for a while, and write. A member that is behind must still refuse a watcher."""
        world, user = self._world, self._call.caller.user
        root, auth = Client(world, self._client.rng.getrandbits(32)), world.history.state.auth
        roles = sorted(auth.roles_of(user)) if auth.is_enabled and user != ROOT else []
        if not roles or not (leader := world.leader()) or world.is_calm:
            return
        link = (leader.name, self._call.process.name)
        world.network.delays_s[link] = 0.3
        if self._requests.chance(0.5):  # The member's read for this watcher is then older than the next one.
            self._call.send(rpc.WatchRequest(create_request=self._new_watcher()))
            await asyncio.sleep(8 * world.settings.latency_s)
        for role in roles:
            await root.call("UserRevokeRole", at=leader, patience_s=0.2, name=user, role=role)

        async def write_and_restore() -> None:
            world.network.delays_s.pop(link, None)
            for key in KEYS:
                await root.call("Put", at=world.leader(), patience_s=0.1, key=key)
            await root.pause(4)
            for role in roles:
                await root.start("UserGrantRole", user=user, role=role)

        world.loop.spawn(write_and_restore())

    def _what_is_due(self, revision: int) -> str | None:
        if self._call.done.is_set() or self._call.process.machine not in self._world.members():
            return None
        checkers = [checker for checker, _ in self._watchers.values()]
        for checker in checkers:
            if event := next(checker.expected_events(checker.next_revision, revision), None):
                return f"{checker.watch} lacks revision {event.kv.mod_revision}"
        has_started = all(checker.watch.start_revision <= revision for checker in checkers)
        return f"{self._call} lacks a reply" if self._requested or (self._awaits_progress and has_started) else None

    def _new_watcher(self) -> rpc.WatchCreateRequest:
        rng, requests = self._client.rng, self._requests
        request = rpc.WatchCreateRequest(
            **rng.choice((*[requests.keys()] * 15, {"range_end": b"\0"}, {"key": b"b", "range_end": b"a"})),
            start_revision=rng.choice((*[0, requests.revision()] * 8, *[requests.revision() + 5] * 3, -1)),
            watch_id=rng.choice((0, 0, 0, 1, 2)),
            filters=rng.choice(([], [], [], [0], [1])),
            **{option: requests.chance(0.5) for option in ("prev_kv", "progress_notify", "fragment")},
        )
        self._requested.append((request, self._world.history.position))
        return request

    async def _on_response(self, response: Any) -> None:
        if not self._call.process.machine.has_forgotten and (error := self._error_of(response)):
            self._world.scheduler.fail(_RULE, f"at {self._call.process.name}: {error}")
        if self._read_s and not self._world.is_calm:
            await asyncio.sleep(self._client.rng.random() * self._read_s)

    def _error_of(self, response: Any) -> str | None:
        if response.created and ((error := self._on_created(response)) or response.canceled):
            return error
        self._fragments += map(event_of, response.events)
        if response.fragment:
            self._world.scheduler.reach("a response in fragments")
            return None
        events, self._fragments = tuple(self._fragments), []
        facts = (events, response.created, response.canceled, response.compact_revision)
        reply = h.WatchResponse(self._world.loop.time(), response.header.revision, *facts)
        self._awaits_progress &= response.watch_id != -1
        for watch_id in list(self._watchers) if response.watch_id == -1 else [response.watch_id]:
            if watch_id not in self._watchers:
                return f"a response for the unknown watcher {watch_id}"
            checker, position = self._watchers.pop(watch_id) if response.canceled else self._watchers[watch_id]
            if error := self._reply_error(checker, reply) or checker.response_error(reply):
                return f"{checker.watch}: {error}"
            if events:
                self._check_permission(checker.watch, position, events[-1].kv.mod_revision)
        return None

    def _on_created(self, response: Any) -> str | None:
        request, position = self._requested.popleft()
        key, end = text(request.key) or "\0", text(request.range_end)
        is_taken = request.watch_id and request.watch_id in self._watchers
        is_invalid = request.start_revision < 0 or not h.in_range(key, key, end) or is_taken
        if response.canceled:
            is_justified = is_invalid or self._may_be_denied(h.Range(key, end), response.cancel_reason)
            return None if is_justified else f"a watcher is refused: {response.cancel_reason}"
        if is_invalid or response.watch_id in self._watchers or request.watch_id not in (0, response.watch_id):
            return f"the watcher {response.watch_id} is created for {request}"
        without = tuple(("put", "delete")[number] for number in request.filters)
        name = self._call.process.name
        watch = h.RecordedWatch(response.watch_id, name, key, end, request.start_revision, request.prev_kv, without)
        self._watchers[response.watch_id] = WatchChecker(watch, self._world.history.revisions), position
        return None

    def _may_be_denied(self, keys: h.Range, reason: str) -> bool:
        states, user = self._world.history.states_since(self._call.local_position), self._call.caller.user
        texts = [denial for state in states for denial in store_model.denials(state, user, "Range", keys)]
        return reason.endswith((*texts, *TRY_AGAIN))

    def _reply_error(self, checker: WatchChecker, reply: h.WatchResponse) -> str | None:
        """Check what a recorded history cannot tell."""
        history = self._world.history
        compacted = history.state.kv.compact_revision
        if reply.compact_revision:
            self._world.scheduler.reach("a watcher that a compaction cancels")
            return "cancelled without such a compaction" if reply.compact_revision > compacted else None
        if reply.is_cancelled and checker.watch.watcher not in self._cancelled:
            return "cancelled without a reason"
        if reply.is_progress and reply.revision < checker.next_revision - 1:
            return f"progress at {reply.revision} sets it back from {checker.next_revision}"
        for event in reply.events if checker.watch.has_previous else ():
            if event.kv.version != 1 and event.kv.mod_revision > compacted and not event.previous:
                return f"no previous value at revision {event.kv.mod_revision}"
        return None

    def _check_permission(self, watch: h.RecordedWatch, created_position: int, revision: int) -> None:
        """A watcher outlasts its permission. A member that is behind may show what was permitted at its position."""
        world, user = self._world, self._call.caller.user
        since = max(self._call.known_position, min(created_position, world.history.position_of_revision[revision]))
        if not world.judge.was_permitted(user, "Range", h.Range(watch.key, watch.end), since):
            world.scheduler.fail("permissions", f"{watch} of {user or 'nobody'} gets revision {revision}")
