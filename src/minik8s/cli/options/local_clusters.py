"""Finds the cluster of this machine that serves an API address, in whichever data directory it is."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from minik8s.cluster.directory.cluster import Cluster, load_cluster
from minik8s.cluster.directory.record_files import ClusterError, list_cluster_names
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.kit.linux.proc_files import read_proc_file
from minik8s.kit.process.advice import find_default_data_directory


class LocalCluster(NamedTuple):
    """A cluster with its directory."""

    record: Cluster
    directory: Path


def find_local_cluster(api_address: str) -> LocalCluster | None:
    """Returns the cluster whose API has this HOST:PORT: a running one of the user, or one in the default directory."""
    for directory in _candidate_directories():
        with suppress(ClusterError, OSError):  # It need not be the cluster in question.
            cluster = load_cluster(directory)
            if cluster and urlsplit(cluster.api_url).netloc == api_address:
                return LocalCluster(cluster, directory)
    return None


def _candidate_directories() -> Iterator[Path]:
    yield from filter(is_running, _working_directories())  # A supervisor works in the directory of its cluster.
    if data_directory := find_default_data_directory():
        yield from (data_directory / name for name in list_cluster_names(data_directory))


def _working_directories() -> set[Path]:
    """Returns those of the user's minik8s processes. Those of other programs may be on a file system that hangs."""
    directories = set()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if process.stat().st_uid == os.getuid() and b"minik8s" in read_proc_file(f"{process}/cmdline"):
                directories.add((process / "cwd").readlink())
    return directories
