"""The plan of a run: its settings, clients and faults. It is plain data, so that a violation can be shrunk."""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from minik8s.store.services.autocompaction import Retention
from tests.sim.store.themes import ALL_THEMES, Theme, theme_of

MOMENTS = (
    *("asks for votes", "votes", "becomes leader", "becomes leader", "hands over", "changes the voters"),
    *("appends an entry", "acknowledges entries", "commits", "forwards a write", "asks for a read index"),
    *("sends a snapshot", "receives a snapshot", "enables authentication", "compacts"),
)
# Each world takes one of the values for each limit. None keeps the store's own.
_MACHINES = {
    "duration_s": (3, 5, 8),
    "members": (1, 2, 3, 3, 3, 3, 4, 5),
    "latency_s": (0.0005, 0.002, 0.015),
    "slow_packets": (0, 0, 0.01, 0.04),
    "slow_syncs": (0, 0, 0.02, 0.1),
    "large_values": (0, 0, 0.05, 0.6),
    "sync_s": (0.0005, 0.003, 0.02),
    "socket_bytes": (2000, None),
    "write_bytes_max": (1024, None, None),
    "pause_s": (0.15, 0.3, 0.5),
    "has_users": (None,),
    "lacks_sessions": (None,),
    "restores": (None,),
}
_FLAGS = {
    "heartbeat_s": (0.1, 0.2, 0.2, 0.2, 0.2),
    "request_bytes_max": (2000,),
    "operations_max": (12,),
    "quota_bytes": (None, None, None, None, -1, 6000),
    "snapshot_entries": (8, 20, 20, 50, None),
    "retention": (None, None, None, Retention("periodic", 1), Retention("revision", 5)),
    "progress_interval_s": (0.4, None),
    "token_ttl_s": (1, None),
    "corrupt_check_interval_s": (0, 2, None),
}
_RAFT = {
    "max_batch_bytes": (1, 300, 2500, 2500, None),
    "max_pending_commands": (4, None, None, None),
    "batches_in_flight": (1, 4, None, None),
    "read_retry_s": (0.08, None),
    "install_retry_s": (0.1, None),
    "linger_above": (2, None),
    "segment_bytes": (400, 3000, 3000, None),
    "snapshot_retry_s": (1,),
    "keep_entries": (0, 2, 10),
    "keep_bytes": (300, None),
    "install_chunk_bytes": (200, 400, 2000),
    "install_chunks_ahead": (2, None),
    "dial_reverse_s": (0.3, None),
    "busy_entries_per_s": (2, None),
    "busy_round_s": (0.03, None),
    "early_snapshot_s": (0.5,),
    "early_snapshot_bytes": (500, None),
    "max_unwritten_bytes": (3000, None, None),
    "apply_slice_s": (0, 3e-8, None, None),  # a few readings of `TickingClock`
    "apply_pause_s": (0.005, None),
}
_SERVICE = {
    "pending_max": (3, None, None, None),
    "sessions_max": (2, 4, None),
    "large_responses_bytes_max": (600, 600, None),
}
_CONSTANTS = {
    "client.connection._ASK_AGAIN_S": (0.5,),
    "client.watch_streams._QUEUED_BYTES_MAX": (2000,),
    "member._LOG_ENTRY_SLACK_BYTES": (100,),
    "raft.config._FRAME_SLACK_BYTES": (200,),
    "backups.backup._PIECE_BYTES": (1000, None),
    "raft.snapshots._SYNC_BYTES": (1000, None),
    "raft.snapshots._READ_BYTES": (300, None),
    "raft.wal._ZEROS": (bytes(2048),),
    "raft.wal._SMALL_FRAME_BYTES": (256, 2048),
    "services.autocompaction._REVISION_INTERVAL_S": (1,),
    "services.concurrency._SESSION_TTL_S": (2,),
    "services.service._UNPINNED_TXN_S": (0, 2.5e-8, None),
    "services.watch_events._CACHED_EVENTS_BYTES": (3000, None),
    "services.watch_events._SCANNED_CHANGES_MAX": (1, None),
    "services.watch_events._SORTED_REVISIONS_MAX": (1, None),
    "services.watch_stream._EVENTS_AT_ONCE_MAX": (1, None),
    "services.watch_stream._REPLIES_MAX": (2, None),
    "services.watch_stream._REVISIONS_PER_RESPONSE": (1, 3, None),
    "services.watch_stream._VISITS_PER_TURN": (2, None),
    "services.watch_stream._RESPONSE_BYTES": (200, None),
    "services.watch_stream._TAKE_BYTES": (100, None),
    "state.digest._ITEMS_PER_STEP": (10, None),
    "state.lease.CHECKPOINT_INTERVAL_S": (1,),
    "state.lease._SHORT_TTL_MAX_S": (2, 2, None),
    "state.long_reads._KEYS_AT_ONCE_MAX": (1, None),
    "state.mvcc._PURGED_AT_ONCE": (2, None),
    "state.key_counts._COUNTS_MAX": (2, None),
    "state.sessions.IDLE_TICKS_MAX": (2, 3, None),
    "state.sessions.SMALL_RESPONSE_BYTES": (10, None),
    "state.sessions.TICK_INTERVAL_S": (0.7,),
    "state.sessions._LARGEST_SHARE": (1, None),
    "state.snapshot._VERSIONS_PER_STEP": (4, None),
    "state.snapshot._RECORDS_PER_CHUNK": (5, 20, None),
    "steps._ITEMS_PER_STEP": (1, 3, None),
    "steps._SORTED_PER_STEP": (2, None),
    "steps._BYTES_PER_STEP": (200, None),
}
# When long work begins and pauses. These have their own random numbers, so a change leaves each seed its story.
_PACING = {
    "raft": {"early_log_bytes": (1500, None, None), "snapshot_duty": (0, None, None)},
    "service": {"step_duty": (0, 0, 0, 1.5e-5, None)},
    "constants": {
        "step_runner._PERIOD_S": (0.002,),
        "step_runner._IDLE_AFTER_S": (60, 60, 0.003, None),
        "services.corruption_check._DIGEST_DUTY": (0, 0, 0, None),
    },
}


@dataclass(frozen=True)
class Settings:
    """The machines and the limits of a world. By default, nothing is slow, and the limits are the store's own."""

    members: int = 3
    latency_s: float = 0.002
    slow_packets: float = 0.0  # a share, as are the next two
    slow_syncs: float = 0.0
    large_values: float = 0.0
    sync_s: float = 0.003
    socket_bytes: int = 1 << 20
    write_bytes_max: int = 1 << 30
    pause_s: float = 0.2  # between two calls of a client
    has_users: bool = False  # The Python clients log in.
    lacks_sessions: bool = False  # As in etcd, the members have no sessions, and ignore the ids of writes.
    replaces_members: bool = False  # See `replacements`.
    ends_in_disaster: bool = False  # See `disasters`.
    restores: float = 0.3  # the share of runs that end with a restore
    flags: Mapping[str, Any] = field(default_factory=dict)
    raft: Mapping[str, Any] = field(default_factory=dict)
    service: Mapping[str, Any] = field(default_factory=dict)
    constants: Mapping[str, Any] = field(default_factory=dict)


class Actor(NamedTuple):
    """A client or a fault. It has its own random numbers, so that it does the same when others are left out."""

    kind: str
    seed: int
    at_s: float = 0.0
    moment: str = ""  # A fault waits for the next member that does this.


class Plan(NamedTuple):
    """All that decides a run."""

    seed: int
    theme: str
    settings: Settings
    duration_s: float
    actors: tuple[Actor, ...]


def draw_plan(
    seed: int,
    clients: Sequence[str],
    faults: Sequence[str],
    members: int | None,
    duration_s: float | None,
    theme_name: str = "",
) -> Plan:
    """Draw a world. It has only some kinds of clients and faults, as each kind hides the effects of others."""
    rng = random.Random(seed)
    name, theme = (theme_name, ALL_THEMES[theme_name]) if theme_name else theme_of(seed)
    machines, *limits = (_draw(rng, table, theme) for table in (_MACHINES, _FLAGS, _RAFT, _SERVICE, _CONSTANTS))
    machines |= {field: value for field, value in (("members", members), ("duration_s", duration_s)) if value}
    machines["replaces_members"] = theme.replaces_members
    machines["ends_in_disaster"] = theme.ends_in_disaster
    duration_s = machines.pop("duration_s")
    settings = Settings(**machines, **dict(zip(("flags", "raft", "service", "constants"), limits, strict=True)))
    pacing_rng = random.Random(f"pacing {seed}")
    for group, table in _PACING.items():
        getattr(settings, group).update(_draw(pacing_rng, table, theme))
    kinds = [*theme.clients, *rng.sample(clients, rng.randint(0, 1) if theme.faults else 3)]
    if "strain_python_client" not in kinds and rng.random() < 0.5:
        kinds.append("use_python_client")
    actors = [Actor(kind, rng.getrandbits(32)) for kind in kinds]
    others = [f"{fault}@{rng.choice(('', rng.choice(MOMENTS)))}" for fault in rng.sample(faults, 5)]
    if settings.replaces_members:  # It expects that nobody else changes the members.
        others = []
    mix = [*rng.choices(theme.faults or others, k=6), *others[: rng.randint(0, 2)]]
    for at_s in sorted(rng.uniform(0, duration_s) for _ in range(int(duration_s * rng.choice((0.7, 1, 2))))):
        fault, _, moment = rng.choice(mix).partition("@")
        actors.append(Actor(fault, rng.getrandbits(32), at_s, moment))
    return Plan(seed, name, settings, duration_s, tuple(actors))


def _draw(rng: random.Random, table: Mapping[str, Sequence[Any]], theme: Theme) -> dict[str, Any]:
    drawn = {name: rng.choice(theme.choices.get(name, values)) for name, values in table.items()}
    return {name: value for name, value in drawn.items() if value is not None}
