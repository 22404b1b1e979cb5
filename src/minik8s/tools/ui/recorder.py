"""Records a running cluster for the page: its recent past, and then what happens."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from minik8s.cluster.clients.store_members import StoreCallError
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.faults import clock_skip
from minik8s.cluster.quorum import check_quorum
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import SystemClock
from minik8s.kit.time.shielded_wait import await_shielded
from minik8s.tools.timeline.build import build_timeline, complete_since_ms
from minik8s.tools.timeline.collect import read_component_sources, read_timeline_sources
from minik8s.tools.timeline.document import ObjectChecks, Timeline
from minik8s.tools.timeline.secret_collection import new_redactor, read_secrets
from minik8s.tools.ui.api_object_watcher import ApiObjectWatcher, Unreachable, readable_resources
from minik8s.tools.ui.audit_log_watcher import AuditLogWatcher
from minik8s.tools.ui.component_state_watcher import ComponentStateWatcher
from minik8s.tools.ui.live_objects import LiveObjects
from minik8s.tools.ui.live_timeline import LiveTimeline
from minik8s.tools.ui.object_check_watcher import watch_object_checks
from minik8s.tools.ui.permission_filter import ReadableScope, visible_timeline
from minik8s.tools.ui.recent_writes_watcher import watch_recent_writes
from minik8s.tools.ui.user_api import ApiResource, RequestRefused, UserApiClient

log = get_logger(__name__)

_PAST_AFTER_FULL_MS = 300_000.0
_FLUSH_EVERY_S = 0.1
_RETRY_S = 0.5
_QUORUM_EVERY_S = 1.0


class WatchedCluster(NamedTuple):
    """A cluster of this machine, and its directory."""

    cluster: Cluster
    directory: Path


class TimelineRecorder:
    """Keeps the live timeline of a cluster, as one user may see it."""

    def __init__(
        self,
        api: UserApiClient,
        name: str,
        namespace: str,
        local: WatchedCluster | None,
        check: Callable[[], ObjectChecks] | None = None,
    ) -> None:
        """`namespace` is that of the user's context. With `local`, the timeline also has components and requests."""
        self.cluster_name = name
        self._api = api
        self._namespace = namespace
        self._local = local
        self._was_full = False  # After a full timeline, the next one only goes back some minutes.
        self._check = check
        self.redactor = new_redactor()
        self._now_ms = partial(_now_ms, local.directory if local else None)
        self._current: asyncio.Future[LiveTimeline] = asyncio.get_running_loop().create_future()

    async def wait_for_timeline(self) -> LiveTimeline:
        """Return the live timeline, once the cluster has responded."""
        return await await_shielded(self._current)

    async def run(self) -> None:
        """Record until cancelled. A timeline that has grown too long is replaced by one that begins later."""
        while True:
            await self._record_until_full()
            self._was_full = True
            self._current = asyncio.get_running_loop().create_future()

    async def _record_until_full(self) -> None:
        """Record until the timeline is full."""
        scopes = await self._wait_for_api()
        # Created before the past is read, so that no request is missed in between.
        audit_log = AuditLogWatcher(*self._local) if self._local and self._local.cluster.logs_requests else None
        unfiltered_past, revision = await self._recent_history()
        past = visible_timeline(unfiltered_past, scopes)
        live = LiveTimeline(past, self._now_ms, self.redactor, has_requests=self._local is not None)

        objects = LiveObjects(past, self.redactor.redact_secret)
        watchers = [ApiObjectWatcher(self._api, scopes, self._namespace, objects, live, self._now_ms).run(revision)]
        if audit_log:
            watchers.append(audit_log.run(live, scopes))
        elif self._local:
            watchers.append(watch_recent_writes(*self._local, live, scopes, after=revision))
        if self._check:
            watchers.append(watch_object_checks(self._check, live))
        if self._local:
            watchers.append(ComponentStateWatcher(*self._local, live, self._now_ms).run(past.members))

        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(watcher) for watcher in watchers]
            self._current.set_result(live)
            while not live.is_full:
                if self._local and not (self._local.directory / "pki").is_dir():
                    raise ClusterError(f"cluster {self.cluster_name} was deleted")
                live.flush()
                await asyncio.sleep(_FLUSH_EVERY_S)
            for task in tasks:
                task.cancel()
        live.close()

    async def _wait_for_api(self) -> dict[ReadableScope, ApiResource]:
        """Return what the user may read, once the API responds. Meanwhile, pages show a lost quorum."""
        async with asyncio.TaskGroup() as group:
            outage = group.create_task(self._record_lost_quorum())
            scopes = await self._readable_scopes()
            outage.cancel()
        return scopes

    async def _record_lost_quorum(self) -> None:
        """Once the store lacks its quorum, keep a timeline without objects, until cancelled."""
        if self._local is None:
            return
        lost_quorum = None
        while not lost_quorum:
            await asyncio.sleep(_QUORUM_EVERY_S)
            with suppress(OSError):
                lost_quorum = await asyncio.to_thread(check_quorum, *self._local)

        records = await asyncio.to_thread(read_component_sources, *self._local)
        past = build_timeline(records, self.redactor.redact_secret, since_ms=self._history_start_ms())
        live = LiveTimeline(_trim_time_before_first_entry(past), self._now_ms, self.redactor, has_requests=False)
        live.lost_quorum = str(lost_quorum)
        self._current.set_result(live)
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(ComponentStateWatcher(*self._local, live, self._now_ms).run(past.members))
                while True:
                    live.flush()
                    await asyncio.sleep(_FLUSH_EVERY_S)
        finally:
            self._current = asyncio.get_running_loop().create_future()
            live.close()

    async def _readable_scopes(self) -> dict[ReadableScope, ApiResource]:
        """Return what the user may read, once the API responds."""
        while True:
            try:
                return await readable_resources(self._api, await self._api.discover_resources(), self._namespace)
            except (*Unreachable, RequestRefused):
                await asyncio.sleep(_RETRY_S)

    def _history_start_ms(self) -> float:
        return self._now_ms() - _PAST_AFTER_FULL_MS if self._was_full else 0.0

    async def _recent_history(self) -> tuple[Timeline, int]:
        """Return what the store and the logs still have, and its last revision; 0 without any."""
        start_ms = self._now_ms()
        if self._local:
            try:
                return await self._read_recent_history(self._local)
            except (StoreCallError, ClusterError, OSError) as error:
                log.warning("the past of the cluster cannot be read", reason=str(error))
        return Timeline(cluster=self.cluster_name, start_ms=start_ms, end_ms=start_ms), 0

    async def _read_recent_history(self, local: WatchedCluster) -> tuple[Timeline, int]:
        since_ms = self._history_start_ms()
        records = await asyncio.to_thread(read_timeline_sources, local.cluster, local.directory, since_ms)
        secrets = await asyncio.to_thread(read_secrets, local.cluster, local.directory, records.versions)
        self.redactor.remember_secret_values(secrets)
        since_ms = max(since_ms, await asyncio.to_thread(complete_since_ms, records))
        past = await asyncio.to_thread(build_timeline, records, new_redactor().redact_secret, since_ms=since_ms)
        last_revision = max((version.revision for version in records.versions), default=0)
        return _trim_time_before_first_entry(past), last_revision


def _trim_time_before_first_entry(past: Timeline) -> Timeline:
    """Return a timeline without the time before the cluster existed."""
    first_ms = min((entries[0].at_ms for entries in (past.changes, past.marks, past.members) if entries), default=0.0)
    start_ms = min(max(past.start_ms, first_ms), past.end_ms)
    return msgspec.structs.replace(past, start_ms=start_ms)


def _now_ms(directory: Path | None) -> float:
    """Return the time in milliseconds since the epoch; that of the cluster if its directory is known."""
    now_s = clock_skip.cluster_time_s(directory) if directory else SystemClock().now_s()
    return now_s * 1000
