"""The periodic tasks of a store member: age leases and sessions, report watch progress, publish its URLs, compact.

All of them run in one slow loop. All changes go through the log, like requests of clients. Failures are retried in the
next round, and become a problem of the member if they last.
"""

from asyncio import TaskGroup, sleep

import msgspec

from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.store.errors import NO_LEADER, EtcdError
from minik8s.store.services.autocompaction import AutoCompaction, Retention
from minik8s.store.services.consensus_errors import convert_consensus_errors
from minik8s.store.services.pending_expiries import PendingExpiries
from minik8s.store.services.service import KvWatchLeaseService
from minik8s.store.state import commands, sessions
from minik8s.store.state.lease import CHECKPOINT_INTERVAL_S
from minik8s.wire.etcd import rpc_pb2

log = get_logger(__name__)

_FAILING_MAX_S = 30.0  # Failures that last longer are reported as a problem of the member.


class PeriodicTasksConfig(msgspec.Struct, frozen=True):
    """The settings of the periodic tasks: intervals, limits, the client URLs to publish, and the history to keep."""

    beat_s: float = 0.5  # the pause between two rounds of the loop
    progress_interval_s: float = 600.0
    leaderless_max_s: float = 3.0  # three election timeouts; then streams that require a leader end
    revocations_per_beat: int = 500
    revocations_in_flight: int = 16
    published: rpc_pb2.Member | None = None  # this member's name and URLs; None publishes nothing
    retention: Retention | None = None


class PeriodicTasks:
    """Runs the periodic tasks of one member until it is cancelled."""

    def __init__(self, config: PeriodicTasksConfig, service: KvWatchLeaseService, *, clock: Clock) -> None:
        self._config = config
        self.published = config.published
        self._service = service
        self._clock = clock
        self._had_leader_at_s = 0.0
        self._progress_due_s = 0.0
        self._index_at_last_beat = 0
        self._last_checkpoint_count: int | None = None  # of leases
        self._checkpoint_due_s = 0.0
        self._last_tick_count: int | None = None  # of sessions
        self._tick_due_s = 0.0
        self._compaction: AutoCompaction | None = None
        self._expiries = PendingExpiries()
        service.machine.observers.append(self._expiries)
        service.consensus.on_leadership(self._expiries.leadership_changed)

    async def run(self) -> None:
        started_s = self._clock.monotonic_s()
        self._had_leader_at_s = started_s
        self._progress_due_s = started_s + self._config.progress_interval_s
        if self._config.retention:
            self._compaction = AutoCompaction(self._config.retention, now_s=started_s)

        succeeded_at_s = started_s
        while True:
            problem = None
            try:
                await self._run_due_tasks()
                succeeded_at_s = self._clock.monotonic_s()
            except* EtcdError as errors:
                log.debug("periodic tasks failed; retrying", errors=errors.exceptions)
                if self._clock.monotonic_s() - succeeded_at_s > _FAILING_MAX_S:
                    problem = f"periodic tasks, such as the expiry of leases, keep failing: {errors.exceptions[0]}"
            self._service.life.set_problem("periodic tasks", problem)
            await sleep(self._config.beat_s)

    async def publish(self) -> None:
        """Put this member's name and URLs into the state, which must be current. Raises the errors of raft.errors."""
        service = self._service
        member = self.published
        if not member:
            return
        if service.consensus.is_leader and not service.machine.cluster_id:
            await service.consensus.propose(commands.set_cluster_id_command(service.config.cluster_id))
        is_damaged = service.life.facts.damage or service.member_by_name(member.name).isCorrupt
        if service.machine.members.get(member.ID) != member and not is_damaged:
            await service.consensus.propose(commands.PUBLISH + member.SerializeToString())

    async def _run_due_tasks(self) -> None:
        self._notify_progress()
        self._end_leaderless_streams()
        self._delay_expiries_if_behind()
        if self._service.consensus.leader and not self._service.life.facts.damage:
            if self._service.life.abilities.is_ready:
                with convert_consensus_errors():
                    await self.publish()
            await self._auto_compact()
            await self._expire_leases()
            await self._checkpoint_leases()
            await self._age_sessions()
        await self._service.purge_compacted()  # after a compaction that another member has proposed

    def _notify_progress(self) -> None:
        now_s = self._clock.monotonic_s()
        if now_s < self._progress_due_s:
            return
        self._progress_due_s = now_s + self._config.progress_interval_s
        for stream in self._service.streams:
            stream.notify_idle_watchers()

    def _end_leaderless_streams(self) -> None:
        now_s = self._clock.monotonic_s()
        if self._service.consensus.leader:
            self._had_leader_at_s = now_s
        elif now_s - self._had_leader_at_s > self._config.leaderless_max_s:
            for stream in self._service.streams:
                if stream.requires_leader:
                    stream.fail(EtcdError(NO_LEADER))

    def _delay_expiries_if_behind(self) -> None:
        """Put off expiries if entries from before the last round are not applied yet, as they may renew leases."""
        consensus = self._service.consensus
        if consensus.applied_index < self._index_at_last_beat:
            self._service.expiry.wait_for_renewals()
        self._index_at_last_beat = consensus.last_index

    async def _auto_compact(self) -> None:
        if not self._compaction:
            return
        service = self._service
        # All members count, so that a new leader continues at the same point.
        revision = self._compaction.revision_to_compact(self._clock.monotonic_s(), service.mvcc.revision)
        if revision and service.consensus.is_leader and revision > service.mvcc.compact_revision:
            log.info("compacting", revision=revision)
            await service.compact(rpc_pb2.CompactionRequest(revision=revision))

    async def _checkpoint_leases(self) -> None:
        service = self._service
        now_s = self._clock.monotonic_s()
        leases = service.machine.space.leases
        # All members wait from the moment at which they saw the last checkpoint, so that a new leader continues.
        if leases.checkpoints != self._last_checkpoint_count:
            self._last_checkpoint_count = leases.checkpoints
            self._checkpoint_due_s = now_s + CHECKPOINT_INTERVAL_S
        if now_s < self._checkpoint_due_s or not service.consensus.is_leader:
            return

        self._checkpoint_due_s = now_s + CHECKPOINT_INTERVAL_S
        if any(lease.is_long for lease in leases):
            await service.propose(commands.lease_checkpoint_command(leases.checkpoints))

    async def _age_sessions(self) -> None:
        """As leader, propose a tick when an interval has passed since the last one. Without sessions, none is due."""
        service = self._service
        now_s = self._clock.monotonic_s()
        session_table = service.machine.sessions
        if session_table.head.ticks != self._last_tick_count or not len(session_table):
            self._last_tick_count = session_table.head.ticks
            self._tick_due_s = now_s + sessions.TICK_INTERVAL_S
        elif now_s >= self._tick_due_s and service.consensus.is_leader:
            await service.propose(commands.session_tick_command(session_table.head.ticks))

    async def _expire_leases(self) -> None:
        consensus = self._service.consensus
        leases = self._service.machine.space.leases
        term = consensus.term
        if not consensus.is_leader or not len(leases):
            return
        if self._service.machine.alarms.list_alarms(rpc_pb2.CORRUPT):
            return  # As in etcd, a corrupt store deletes nothing.
        if leases.term < term:
            await self._service.propose(commands.restart_lease_timers_command(term))

        expired_ids = self._service.expiry.expired_leases(self._config.revocations_per_beat)
        group_size = self._config.revocations_in_flight
        for first in range(0, len(expired_ids), group_size):
            async with TaskGroup() as group:
                for lease_id in expired_ids[first : first + group_size]:
                    self._expiries.add(lease_id, group.create_task(self._expire_lease(lease_id, term)))

    async def _expire_lease(self, lease_id: int, term: int) -> None:
        service = self._service
        # Meanwhile, the leader may have changed, or a client may have replaced the lease by another one with its id.
        lease = service.machine.space.leases.find(lease_id)
        is_leader = service.consensus.is_leader and service.consensus.term == term
        if is_leader and lease and service.expiry.remaining_s(lease_id) <= 0:
            expiration = commands.LeaseExpiration(term, lease_id, lease.renewals)
            await service.propose(commands.expire_lease_command(expiration))
