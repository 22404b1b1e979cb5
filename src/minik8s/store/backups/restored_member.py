"""Makes the data directory of one member from a snapshot, for `etcdutl` and `minik8s store snapshot restore`.

    DIR/snap/INDEX.snap    the state
    DIR/wal/CLUSTER        the members of the new store, if the restore was given them

As in etcd, recorded members override the flags of the first start. The functions block.
"""

from pathlib import Path

from minik8s.kit.linux.file_trees import delete_tree
from minik8s.store import cluster_record, etcd_data
from minik8s.store.backups.restore_member_data import write_member_data
from minik8s.store.initial_cluster import InitialCluster
from minik8s.store.raft.frames import sync_directory
from minik8s.store.state.state_machine import StoreStateMachine


def write_restored_member(machine: StoreStateMachine, data_dir: Path, cluster: InitialCluster | None) -> None:
    """Write the data of a member. If that fails, the directory is left empty, so that the restore can be repeated.

    Raises FileExistsError if the directory is not empty; OSError, LogWriteFailed.
    """
    if data_dir.exists() and any(data_dir.iterdir()):
        raise FileExistsError(data_dir)
    try:
        write_member_data(machine, data_dir)
        if cluster:
            (data_dir / "wal").mkdir(mode=0o700)
            cluster_record.write_cluster(data_dir, cluster)
            sync_directory(data_dir)
    except FileExistsError:
        raise  # Another process has begun to use the directory, and the files are its own.
    except BaseException:
        delete_tree(data_dir / "snap")
        delete_tree(data_dir / "wal")
        raise


def has_restored_data(data_dir: Path) -> bool:
    """Whether the directory has a snapshot from which no member has started yet."""
    return not etcd_data.has_own_log(data_dir) and any(data_dir.glob("snap/*.snap"))
