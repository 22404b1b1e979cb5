"""Turns the data of a stopped member into that of a new store with only this member, for `--force-new-cluster`.

    whole log ─▶ DIR/snap/FORCED ─▶ record the member ─▶ delete log and snapshots ─▶ FORCED becomes the snapshot

The file snap/FORCED appears in one step. Before that, the old data is unchanged. After that, any start completes the
switch, with or without the flag. The new store has a random cluster id, and so another origin than the old one and than
any other that was forced from the same data. Its origin names the old store as one of its `predecessors`, and it keeps
the token, so that it can tell old members to stop.

The flag acts once. The empty file DIR/wal/FORCED says that the member's last start had the flag, and makes the next one
ignore it. Otherwise a flag that was left in a unit file would split the store. The functions block.
"""

import os
import random
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.store import cluster_record, successor_check
from minik8s.store.backups import backup, restore_member_data
from minik8s.store.backups.restore_member_data import StoppedMemberState
from minik8s.store.initial_cluster import InitialCluster
from minik8s.store.predecessors import Predecessor, predecessors_in
from minik8s.store.raft.disk import FIRST_STATE_FILE
from minik8s.store.raft.frames import sync_directory
from minik8s.store.raft.snapshots import RESTORED_INDEX, SnapshotDirectory
from minik8s.store.raft.wal import LogSegments, read_owner
from minik8s.store.state.state_machine import StoreStateMachine

log = get_logger(__name__)


def is_due(data_dir: Path, *, has_flag: bool) -> bool:
    """Whether a start with or without the flag replaces the member's store by a new one."""
    try:
        if _staged_snapshot(data_dir).exists():
            return True
        return has_flag and _has_data(data_dir) and not _flag_mark(data_dir).exists()
    except OSError:  # Opening the log reports a directory that cannot be used.
        return False


def force_new_cluster(data_dir: Path, name: str, flags: InitialCluster, rng: random.Random) -> None:
    """Make `name` the only member of a new store, at its URLs in `flags`. Raises StartError.

    The data may be that of a member with another name, as when it was copied from a lost machine.
    """
    recorded = cluster_record.read_cluster(data_dir)
    cluster = InitialCluster((recorded or flags).token, {name: flags.peer_urls[name]})
    try:
        with closing(LogSegments(data_dir / "wal", member=name, segment_bytes=0)) as segments:
            if _staged_snapshot(data_dir).exists():
                segments.lock()
                log.warning("completing a --force-new-cluster that was interrupted")
            else:
                _stage_forced_state(data_dir, segments, name, recorded or flags, cluster_id=rng.randrange(1, 1 << 64))
            replace_old_data(data_dir, segments, cluster, has_flag=True)
    except OSError as error:
        raise StartError(
            f"cannot force a new cluster in {data_dir}: {error.strerror}. Nothing is lost. Make room or repair the "
            "disk, then start this member again with --force-new-cluster"
        ) from error
    log.warning(
        "this member is the only one of a new cluster. Remove --force-new-cluster from its flags. Add the other "
        "members again, each with an empty data directory",
        peer_urls=",".join(cluster.peer_urls[name]),
    )


def warn_of_ignored_flag(data_dir: Path) -> None:
    """Say why the flag has no effect at a start for which `is_due` is false."""
    if _has_data(data_dir):
        log.warning(
            "--force-new-cluster is ignored, because this member's last start had it, too: remove it. To force "
            "another cluster, start the member once without the flag, and then with it"
        )
    else:
        log.warning("--force-new-cluster is ignored, because there is no data to keep", data_dir=str(data_dir))


def had_flag(data_dir: Path) -> bool:
    """Whether the member's last start had the flag."""
    return _flag_mark(data_dir).exists()


def record_flag(data_dir: Path, *, has_flag: bool) -> None:
    """Record whether this start has the flag. The caller holds the lock of the log. Raises StartError."""
    mark = _flag_mark(data_dir)
    try:
        if has_flag:
            os.close(os.open(mark, os.O_WRONLY | os.O_CLOEXEC | os.O_CREAT, 0o600))
        else:
            mark.unlink(missing_ok=True)
        sync_directory(mark.parent)
    except OSError as error:
        raise StartError(f"cannot change {mark}: {error.strerror}") from error


def recorded_member(data_dir: Path) -> tuple[str, tuple[str, ...]]:
    """Return the name of the directory's member, and the peer URLs of its first start. Each is empty if it is unknown.

    Raises DataFormatTooNewError.
    """
    recorded = cluster_record.read_cluster(data_dir)
    peer_urls = recorded.peer_urls if recorded else {}
    if len(peer_urls) == 1:
        ((name, urls),) = peer_urls.items()
        return name, urls
    try:
        owner = read_owner(data_dir / "wal") or ""
    except OSError:  # Opening the log reports a directory that cannot be used.
        owner = ""
    return owner, peer_urls.get(owner, ())


def stage_snapshot(data_dir: Path, machine: StoreStateMachine, predecessors: Sequence[Predecessor]) -> None:
    """Write the state that is to replace the data. The caller holds the lock of the log. Raises OSError."""
    with closing(SnapshotDirectory(data_dir / "snap").new_draft("forced")) as draft:
        restore_member_data.write_restored_snapshot(machine, draft, predecessors)
        draft.keep_as(_staged_snapshot(data_dir))


def replace_old_data(data_dir: Path, segments: LogSegments, cluster: InitialCluster, *, has_flag: bool) -> None:
    """Leave the directory as a restore of the staged state does. After an interruption, all steps can be repeated."""
    sync_directory(data_dir / "snap")  # A killed process may have staged the snapshot, and not synced that.
    cluster_record.write_cluster(data_dir, cluster)  # While the log is there, it still has the member's name.
    successor_check.record_path(data_dir).unlink(missing_ok=True)
    segments.delete_all()
    (data_dir / FIRST_STATE_FILE).unlink(missing_ok=True)
    sync_directory(data_dir)
    record_flag(data_dir, has_flag=has_flag)
    SnapshotDirectory(data_dir / "snap").replace_all(_staged_snapshot(data_dir), RESTORED_INDEX)


def _stage_forced_state(
    data_dir: Path, segments: LogSegments, name: str, first_members: InitialCluster, *, cluster_id: int
) -> None:
    """Write the state after the whole log as that of a new store, and say what it has. Takes the lock of `segments`."""
    owner = read_owner(data_dir / "wal")
    _, state = restore_member_data.read_most_complete_member({owner or name: data_dir})
    segments.lock()
    _refuse_empty_joiner(data_dir, state)
    machine = state.machine
    mvcc = machine.space.mvcc
    old_store = _describe_old_store(state, first_members)
    backup.clear_old_cluster_identity(machine, skipped_revisions=restore_member_data.LEAP)
    machine.cluster_id = cluster_id
    stage_snapshot(data_dir, machine, [old_store, *predecessors_in(state.origin)])

    _, last_index = state.position
    if owner:
        kept = "kept this member's whole log. Writes that only other members had are lost"
    else:
        kept = "kept this member's snapshot, as it has no log. Writes after that snapshot are lost"
    log.warning(
        f"--force-new-cluster has {kept}",
        keys=mvcc.key_count,
        last_entry=last_index,
        last_revision=old_store.revision,
        new_revision=mvcc.revision,
    )


def _refuse_empty_joiner(data_dir: Path, state: StoppedMemberState) -> None:
    """Raise StartError for a member that would found an empty store, and could not name the one that it replaces."""
    first_state = data_dir / FIRST_STATE_FILE
    has_joined = first_state.exists() and first_state.read_bytes() == b"existing"
    has_state = state.machine.cluster_id or state.origin or state.machine.space.mvcc.key_count
    if has_joined and not has_state:
        raise StartError(
            f"cannot force a new cluster in {data_dir}: this member was added to a store, and has not received its "
            "data. Nothing was changed. Force another member, or restore a backup"
        )


def _describe_old_store(state: StoppedMemberState, first_members: InitialCluster) -> Predecessor:
    machine = state.machine
    published = [member for member in machine.members.values() if member.name in state.members]
    peer_urls = {member.givenName or member.name: tuple(member.peerURLs) for member in published}
    last_members = InitialCluster(first_members.token, peer_urls) if peer_urls else first_members
    return Predecessor(
        cluster_id=machine.cluster_id or first_members.id,
        refounded_id=last_members.id,
        revision=machine.space.mvcc.revision,
        log=state.log,
    )


def _has_data(data_dir: Path) -> bool:
    return any((data_dir / "wal").glob("*.wal")) or any((data_dir / "snap").glob("*.snap"))


def _staged_snapshot(data_dir: Path) -> Path:
    return data_dir / "snap" / "FORCED"


def _flag_mark(data_dir: Path) -> Path:
    return data_dir / "wal" / "FORCED"
