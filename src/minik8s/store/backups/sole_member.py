"""Gives the only member of a store the name with which it is started, as etcd does. The functions block.

Runbooks restore or force a member under one name, and its unit file has another. A log belongs to one name, so a member
that has run continues from a snapshot of its whole log, by the steps of `forced_cluster`. Unlike a forced store, it
keeps its cluster id, its revisions, its history and its sessions.
"""

from collections.abc import Mapping
from contextlib import closing
from pathlib import Path

from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.store import cluster_record
from minik8s.store.backups import forced_cluster
from minik8s.store.backups.restore_member_data import StoppedMemberState, read_most_complete_member
from minik8s.store.backups.restored_member import has_restored_data
from minik8s.store.etcd_data import has_own_log
from minik8s.store.initial_cluster import InitialCluster
from minik8s.store.predecessors import predecessors_in
from minik8s.store.raft.wal import LogSegments

log = get_logger(__name__)


def rename_sole_member(data_dir: Path, name: str, listed_urls: Mapping[str, tuple[str, ...]]) -> None:
    """Give `name` to the member in `data_dir` if its store has no other one. Raises StartError.

    `listed_urls` are the peer URLs in --initial-cluster. If they have the directory's member as another one, somebody
    has copied or mixed up the directory, and it is not renamed: the copy would be a second store with the same id.
    """
    recorded = cluster_record.read_cluster(data_dir)
    old_name, urls = forced_cluster.recorded_member(data_dir)
    if not recorded or not urls or old_name == name:
        return
    try:
        if has_restored_data(data_dir):
            cluster_record.write_cluster(data_dir, InitialCluster(recorded.token, {name: urls}))
            return
        if not has_own_log(data_dir):
            return
        _, state = read_most_complete_member({old_name: data_dir})
        if list(state.members or recorded.peer_urls) != [state.assigned_name or old_name]:
            return
        if listed_urls.get(old_name) == urls:
            raise StartError(
                f"{data_dir} belongs to member {old_name!r}, which --initial-cluster lists beside {name!r}. A new "
                f"member needs an empty data directory. To rename {old_name!r}, start it with only {name!r} there"
            )
        _continue_as(data_dir, state, name, InitialCluster(recorded.token, {name: listed_urls.get(name, urls)}))
        log.warning("the only member of the store has taken another name", old_name=old_name, name=name)
    except OSError as error:
        raise StartError(
            f"cannot rename the member in {data_dir}: {error.strerror}. Nothing is lost. Make room or repair the disk, "
            "then start this member again"
        ) from error


def _continue_as(data_dir: Path, state: StoppedMemberState, name: str, renamed: InitialCluster) -> None:
    machine = state.machine
    machine.members = {}
    machine.alarms.raised.clear()  # They have the old member's id. The member checks its free space itself.
    machine.space.leases.term = 0  # The new log begins with the first term.
    with closing(LogSegments(data_dir / "wal", member=name, segment_bytes=0)) as segments:
        segments.lock()
        forced_cluster.stage_snapshot(data_dir, machine, predecessors_in(state.origin))
        forced_cluster.replace_old_data(data_dir, segments, renamed, has_flag=forced_cluster.had_flag(data_dir))
