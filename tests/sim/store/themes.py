"""Themes of worlds. A rare bug needs several things at once, which a world with a bit of everything seldom has.

A theme names the clients, faults and moments that bear on one part of the store. Each world adds others at random.
Seeds take the themes in turn. Every third one takes one of `RETRY_THEMES`. The themes "replacements", whose runs are
long, and "disasters", whose runs end early, are taken only by their names.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Theme(NamedTuple):
    """A fault with «@» waits for the next member that does what follows it. `choices` replace those of `plan`."""

    clients: tuple[str, ...]
    faults: tuple[str, ...]
    choices: Mapping[str, tuple[Any, ...]] = {}
    replaces_members: bool = False
    ends_in_disaster: bool = False


_CRASHES = ("kill", "cut_power")
_BEHIND = {"members": (3,), "snapshot_entries": (8, 20), "keep_entries": (0, 2)}
_LONG_LOG = {"snapshot_entries": (50, None, None)}
_RETRIES = {
    "members": (1,),
    "duration_s": (4,),
    "pause_s": (0.1,),
    "latency_s": (0.002,),
    "slow_syncs": (0,),
    "large_values": (0, 0.05, 0.2),
    "restores": (1,),
    "snapshot_entries": (20,),
    "quota_bytes": (None, None, None, 6000),
    "sessions_max": (4, 10, None),
    "large_responses_bytes_max": (60, 100, 200),
    "pending_max": (2, 3, None),
    "heartbeat_s": (0.2,),
    "state.sessions.SMALL_RESPONSE_BYTES": (12, 22, 30),
    "state.sessions._LARGEST_SHARE": (1, 2, 2),
    "state.sessions.IDLE_TICKS_MAX": (2, 3),
    "state.snapshot._RECORDS_PER_CHUNK": (2, 5),
}


def _at(moments: tuple[str, ...], faults: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(f"{fault}@{moment}" for moment in moments for fault in faults)


RETRY_THEMES = {
    "retries": Theme(
        ("strain_python_client", "strain_python_client", "repeat_writes", "crowd_sessions"), ("stall_disk",), _RETRIES
    ),
    "retries of users": Theme(
        ("strain_python_client", "strain_python_client", "act_as_user"),
        ("stall_disk",),
        {**_RETRIES, "has_users": (True,)},
    ),
    "retries without sessions": Theme(
        ("strain_python_client", "strain_python_client", "repeat_writes"),
        ("reset_connections",),
        {**_RETRIES, "members": (1, 1, 2), "duration_s": (7,), "lacks_sessions": (True,), "quota_bytes": (None,)},
    ),
}
THEMES = {
    "anything": Theme(("write",), ()),
    "elections": Theme(
        ("write", "read"),
        (
            *["depose_leaders"] * 12,
            *("move_leader", "crash_all", "split", "cut_links"),
            *_at(("votes", "asks for votes", "becomes leader", "commits"), ("cut_power", "isolate")),
        ),
        {**_LONG_LOG, "members": (3, 3, 3, 4, 5), "max_batch_bytes": (1, 1, None), "batches_in_flight": (4, 16, 16)},
    ),
    "forwarding": Theme(
        ("write", "read"),
        (
            *("delay_links", "stall_disk@commits", "kill@commits", "leave_behind", "leave_behind"),
            *("move_leader", "pause@commits"),
            *["reset_connections@forwards a write"] * 3,
            *_at(("forwards a write", "asks for a read index"), ("reset_connections", "restart_often", "isolate")),
        ),
        {**_LONG_LOG, "members": (2, 3, 3), "large_values": (0, 0.6), "max_batch_bytes": (300, 2500, 2500)},
    ),
    "repeated writes": Theme(
        ("repeat_writes", "repeat_writes", "strain_python_client"),
        (
            *("leave_behind", "leave_behind", "crash_all", "depose_leaders", "move_leader", "delay_links"),
            *_at(("commits", "forwards a write"), ("kill", "isolate", "pause")),
        ),
        {**_BEHIND, "members": (1, 3, 3, 3), "quota_bytes": (None, None, 6000)},
    ),
    "large writes": Theme(
        ("write", "watch"),
        ("leave_behind", "leave_behind", "kill"),
        {**_LONG_LOG, "members": (3,), "large_values": (0.6, 1), "max_batch_bytes": (2500,), "duration_s": (3,)},
    ),
    "files": Theme(
        ("write", "compact"),
        (
            *("crash_in_system_call", "crash_in_system_call", "kill_before_sync", "tear_write") * 2,
            *("crash_in_system_call@receives a snapshot", "fail_system_call", "fill_disk"),
        ),
        {**_BEHIND, "members": (1, 1, 3), "segment_bytes": (400, 3000), "large_values": (0.05, 0.6)},
    ),
    "snapshots": Theme(
        ("write", "watch", "use_leases"),
        (
            *("leave_behind", "disturb_transfer", "disturb_transfer", "spoil_snapshot") * 2,
            *("kill", "add_member", "kill_before_sync@receives a snapshot"),
            *_at(("sends a snapshot", "receives a snapshot"), ("kill", "reset_connections", "stall_disk")),
        ),
        _BEHIND,
    ),
    "deposed leaders that need snapshots": Theme(
        ("write", "watch"),
        (*["leave_behind@commits"] * 4, "depose_leaders", "cut_power@receives a snapshot"),
        {**_BEHIND, "snapshot_entries": (8,), "max_batch_bytes": (1,), "batches_in_flight": (16,), "pause_s": (0.5,)},
    ),
    "members": Theme(
        ("write",),
        (
            *("add_member", "remove_member", "replace_member", "change_twice", "change_while_away") * 2,
            *["change_while_away"] * 2,
            *("remove_member@commits", "replace_member@commits", "stall_disk@hands over", "stall_disk@votes"),
            *_at(("forwards a change",), ("reset_connections", "cut_links", "depose_leaders")),
            *_at(("changes the voters",), ("isolate", "cut_power", "cut_links", "change_twice")),
        ),
        {**_LONG_LOG, "pause_s": (0.5,), "sync_s": (0.003, 0.05), "duration_s": (8, 12)},
    ),
    "reversals": Theme(
        ("write",),
        (*["overrule_leader"] * 5, "undo_while_away"),
        {"members": (3, 3, 5), "snapshot_entries": (8, 20, None), "duration_s": (5, 8), "pause_s": (0.5,)},
    ),
    "mistakes": Theme(
        ("write",),
        (
            *("mistype_flags", "mistype_address", "mistype_directory", "upgrade_without_flags") * 2,
            *("add_member", "remove_member", "crash_all", "mistype_flags@votes", "mistype_flags@changes the voters"),
        ),
        {"pause_s": (0.5,), "duration_s": (5, 8)},
    ),
    "damage": Theme(
        ("write",),
        (*("lose_files", "lose_files", "flip_bit", "restore_one_member", "restore_one_member") * 2, "damage_state"),
        {"members": (3, 3, 4), "snapshot_entries": (8, 20), "duration_s": (5, 8), "corrupt_check_interval_s": (2,)},
    ),
    "keys": Theme(
        ("write", "write", "read", "list_in_pages", "compact", "watch", "use_leases", "inspect"),
        (*_CRASHES, "stop", "mistype", "tear_write", "misdial"),
        {"members": (1,), "pause_s": (0.05, 0.1)},
    ),
    "commands in steps": Theme(
        ("write", "write", "read", "read", "list_in_pages", "compact", "watch", "use_leases", "inspect"),
        (*_CRASHES, "leave_behind", "stall_disk"),
        {
            **_BEHIND,
            "members": (1, 1, 3),
            "duration_s": (3,),
            "pause_s": (0.05, 0.1),
            "sync_s": (0.02,),
            "apply_slice_s": (0, 3e-8, 8e-8),
            "apply_pause_s": (0.01, 0.03),
            "steps._ITEMS_PER_STEP": (1,),
        },
    ),
    "leases": Theme(
        ("use_leases", "renew_late", "renew_late"),
        (
            *("isolate_all", "pause@commits", "move_leader", "kill", "isolate", "stall_disk"),
            *_at(("lets a lease expire", "lets a lease expire", "restarts the timers of leases"), ("isolate",)),
        ),
        {"members": (1, 2, 3, 3), "snapshot_entries": (20,), "duration_s": (8,)},
    ),
    "locks": Theme(
        ("contend", "observe", "compact"),
        (*["leave_behind@has a waiter for a lock"] * 4, "pause", "delay_links"),
        _BEHIND,
    ),
    "permissions": Theme(
        ("act_as_user", "act_as_user", "use_leases"), ("kill", "add_member"), {"members": (1,), "pause_s": (0.05, 0.1)}
    ),
    "outdated permissions": Theme(
        ("act_as_user",),
        (
            *["leave_behind", "delay_links"] * 3,
            "replace_member",
            *_at(("enables authentication",), ("kill", "crash_all")),
        ),
        {**_BEHIND, "pause_s": (0.1,), "duration_s": (5,)},
    ),
}
ALL_THEMES = {
    **THEMES,
    **RETRY_THEMES,
    "replacements": Theme(
        ("write", "watch"),
        (*_CRASHES, "crash_all", "isolate", "cut_links", "delay_links", "reset_connections", "stall_disk", "pause"),
        {"members": (3, 3, 3, 5), "duration_s": (5, 8), "pause_s": (1,), "heartbeat_s": (0.2,), "restores": (0,)},
        replaces_members=True,
    ),
    "disasters": Theme(
        ("write", "write", "use_leases"),
        (*_CRASHES, "isolate", "depose_leaders", "leave_behind", "stall_disk", "add_member", "remove_member"),
        {"members": (2, 3, 3, 3, 5), "pause_s": (0.05, 0.15), "heartbeat_s": (0.2,)},
        ends_in_disaster=True,
    ),
}


def theme_of(seed: int) -> tuple[str, Theme]:
    turn, place = divmod(seed, 3)
    themes, number = (THEMES, seed - turn) if place else (RETRY_THEMES, turn)
    return list(themes.items())[number % len(themes)]
