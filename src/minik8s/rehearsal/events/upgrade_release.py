"""The event `upgrade`: the previous version is installed, upgraded to the current one, and rolled back."""

from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from minik8s.rehearsal.events.event import EventKind, InstalledSource, PlannedEvent
from minik8s.rehearsal.runs.installation import install_until_ready
from minik8s.rehearsal.runs.node_actions import add_nodes_while_they_help
from minik8s.rehearsal.runs.rehearsed_cluster import RehearsedCluster
from minik8s.rehearsal.runs.release_actions import change_version
from minik8s.rehearsal.setup.versions import SourceVersion


def _plan(installed: InstalledSource) -> Iterator[PlannedEvent]:
    _, previous, upgraded = installed.versions
    if previous and upgraded:
        perform = partial(_upgrade, previous, upgraded)
        yield PlannedEvent("", "the previous version is upgraded and rolled back", perform, is_source_installed=False)


def _upgrade(previous: SourceVersion, render: Callable[[Path], SourceVersion], cluster: RehearsedCluster) -> None:
    install_until_ready(cluster, previous, "the previous version")
    upgraded = render(cluster.writer.kubeconfig)
    if change_version(cluster, previous, upgraded, "upgrade", "it is upgraded") and cluster.is_complete:
        change_version(cluster, upgraded, previous, "rollback", "it is rolled back")
    add_nodes_while_they_help(cluster)


UPGRADE = EventKind("upgrade", _plan, "it needs the previous version in --from")
