"""Notices that calls wait in vain for a member of the store, long before their timeout does.

Used by `store`. A member that is frozen or cut off resets no connection, and etcd drops the writes that a follower has
passed to a dead leader. So while a call is slow, all endpoints are asked for their status. The call is given up when
there is a leader of a later term, or when its endpoint does not respond although another one does.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager

from minik8s.kit.rpc.channel import Channel
from minik8s.kit.rpc.status import RpcError
from minik8s.wire.etcd import rpc_pb2 as rpc

_SLOW_S = 0.25  # minik8s's own store usually has a new leader sooner, and then continues its writes by itself
_SILENT_S = 3.0  # as long as one attempt of a read may take


class StalledCallDetector:
    """Watches over the calls of one client.

    `abandon(stuck, better, term)` ends the calls of a channel; `better` has reported a leader in `term`.
    """

    def __init__(
        self, channels: Callable[[], Sequence[Channel]], abandon: Callable[[Channel, Channel, int], Awaitable[None]]
    ) -> None:
        self.term = 0  # of the last response
        self._channels = channels
        self._abandon = abandon
        self._calls: dict[object, tuple[Channel, int, float]] = {}  # the term and the time at their start; oldest first
        self._task: asyncio.Task[None] | None = None

    @contextmanager
    def track_call(self, channel: Channel) -> Iterator[None]:
        """Marks the time of one call."""
        loop, token = asyncio.get_running_loop(), object()
        self._calls[token] = channel, self.term, loop.time()
        if self._task is None or self._task.done():
            self._task = loop.create_task(self._monitor_calls())
        try:
            yield
        finally:
            del self._calls[token]

    async def close(self) -> None:
        """Stops watching."""
        if self._task:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _monitor_calls(self) -> None:
        """Runs as long as there are calls."""
        loop = asyncio.get_running_loop()
        questions: dict[Channel, asyncio.Task[None]] = {}
        responded_s: dict[Channel, float] = {}
        async with asyncio.TaskGroup() as tasks:
            while self._calls or not all(question.done() for question in questions.values()):
                await asyncio.sleep(_SLOW_S / 2)
                if not (oldest := self._oldest_call()) or loop.time() - oldest[2] < _SLOW_S:
                    continue
                for channel in self._channels():
                    if channel not in questions or questions[channel].done():
                        questions[channel] = tasks.create_task(self._probe_member(channel, responded_s))

    async def _probe_member(self, channel: Channel, responded_s: dict[Channel, float]) -> None:
        try:
            response = await channel.call("/etcdserverpb.Maintenance/Status", b"", timeout_s=_SILENT_S)
        except RpcError:
            return
        status, now_s = rpc.StatusResponse.FromString(response), asyncio.get_running_loop().time()
        responded_s[channel] = now_s
        if not status.leader or not (oldest := self._oldest_call()):
            return
        stuck, term, started_s = oldest
        is_silent = now_s - max(started_s, responded_s.get(stuck, 0.0)) > _SILENT_S
        if 0 < term < status.raftTerm or is_silent:
            await self._abandon(stuck, channel, status.raftTerm)

    def _oldest_call(self) -> tuple[Channel, int, float] | None:
        return next(iter(self._calls.values()), None)
