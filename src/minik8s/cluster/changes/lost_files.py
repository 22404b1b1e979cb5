"""Refuses the changes after which a program that has files would start without them. It only reads.

This holds for a stopped cluster, too, and for a workload that has no pod at present. A database that finds an empty
directory makes a new one, and then taking the change back no longer helps.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from minik8s.api.core_v1 import Node
from minik8s.cluster.changes.file_users import FileUsage, FileUser, list_file_users
from minik8s.cluster.changes.node_choice import find_open_nodes, foresee_nodes, list_new_rivals
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.linked_mounts import linked_mount_paths
from minik8s.cluster.directory.volume_inventory import HOST_PATHS
from minik8s.kit.linux.node_mounts import without_run_link

_KEEP_FILES = "First copy the files there, or give them up: in the running cluster, delete the workload and its PVC"
_KEEP_NODE_OPEN = (
    "First let it stay on that node, with a toleration or another selector. Among several nodes, the role "
    "control-plane has a taint: to avoid it, give the node the role worker, or an InitConfiguration with `taints: []`"
)
_SELECT_NODE = "To prevent that, select the nodes that have its workload's files, by their label kubernetes.io/hostname"


def lost_file_refusals(stored: Cluster, wanted: Cluster, directory: Path, usage: FileUsage) -> list[str]:
    """Return a refusal for each pod, workload or claim that would not find its files again."""
    change = _FileChange(stored, wanted, directory, usage, *foresee_nodes(stored, wanted, usage))
    refusals = (next(change.refusals(user), "") for user in list_file_users(usage))
    return [refusal for refusal in dict.fromkeys(refusals) if refusal]  # A StatefulSet can be several users.


def lost_file_risks(stored: Cluster, wanted: Cluster, directory: Path, usage: FileUsage) -> list[str]:
    """Return a text for each pod or workload that a change could lead to a node without its files."""
    change = _FileChange(stored, wanted, directory, usage, *foresee_nodes(stored, wanted, usage))
    risks = (next(change.risks(user), "") for user in list_file_users(usage) if user.can_move and user.placement)
    return [risk for risk in dict.fromkeys(risks) if risk]


def machine_path_of(path: Path, node: str, cluster: Cluster, directory: Path) -> Path:
    """Return where the machine has the files of a path of one of `node_names`."""
    path = without_run_link(path)
    if mount := cluster.paths_of(node).mount_around(path):
        return mount.machine_path / path.relative_to(without_run_link(Path(mount.node_path)))
    return directory / f"volumes/{HOST_PATHS}{node}" / path.relative_to("/")


@dataclass(frozen=True, slots=True)
class _FileChange:
    """Compares the files that one user finds before and after a change."""

    stored: Cluster
    wanted: Cluster
    directory: Path
    usage: FileUsage
    nodes_before: dict[str, Node]
    nodes_after: dict[str, Node]

    def refusals(self, user: FileUser) -> Iterator[str]:
        before = find_open_nodes(user, self.nodes_before)
        after = find_open_nodes(user, self.nodes_after)
        for node in self._present_nodes(user, before):
            name = self.stored.registered_name(node)
            if node not in self.wanted.node_names:
                for loss in self._losses(user, node, after if user.can_move else []):
                    yield f"node {name} cannot be removed: {loss}. {_KEEP_FILES}"
            elif user.can_move and node in before and node not in after:
                closing = f"the taints and labels of {name} cannot change"
                if not after and (user.volume_nodes or self._has_own_files(user, node)):
                    yield f"{closing}: {user.name} has its volume there, and could not start again. {_KEEP_NODE_OPEN}"
                for loss in self._losses(user, node, after):
                    yield f"{closing}: {loss}. {_KEEP_NODE_OPEN}"
            else:
                for loss in self._losses(user, node, [node]):
                    yield f"the mounts cannot change: {loss}. {_KEEP_FILES}"

    def risks(self, user: FileUser) -> Iterator[str]:
        before = find_open_nodes(user, self.nodes_before)
        after = find_open_nodes(user, self.nodes_after)
        for node in self._present_nodes(user, before):
            advice = f"{_SELECT_NODE}, such as {self.stored.registered_name(node)}"
            for rival in list_new_rivals(node, before, after):
                for loss in self._losses(user, node, [rival]):
                    yield f"the next pod could go to {self.wanted.registered_name(rival)}: {loss}. {advice}"

    def _present_nodes(self, user: FileUser, open_nodes: Iterable[str]) -> list[str]:
        """Return the node of a pod, or all nodes on which a workload without one can have run."""
        names = zip(self.stored.node_names, self.stored.registered_names, strict=True)
        return [node for node, name in names if name == user.node] if user.node else list(open_nodes)

    def _has_own_files(self, user: FileUser, node: str) -> bool:
        paths = [path for path in user.paths if not self.stored.machine_paths.is_same_on_all_nodes(path)]
        return any(self.usage.find_data(machine_path_of(path, node, self.stored, self.directory)) for path in paths)

    def _losses(self, user: FileUser, node: str, next_nodes: Iterable[str]) -> Iterator[str]:
        linked = [link for path in user.paths for link in linked_mount_paths(path, node, self.stored, self.directory)]
        for next_node in next_nodes:
            mounts = [*self.stored.mounts_of(node), *self.wanted.mounts_of(next_node)]
            borders = [Path(path) for path in (*(mount.node_path for mount in mounts), *self.wanted.own_paths)]
            inner = [border for border in borders if _is_within(border, user)]
            for path in (*user.paths, *inner, *linked):
                old = machine_path_of(path, node, self.stored, self.directory)
                new = machine_path_of(path, next_node, self.wanted, self.directory)
                if old != new and self.usage.find_data(old) and not self.usage.find_data(new):
                    yield f"{user.name} has files in {old}, and would start with the empty {new}"


def _is_within(path: Path, user: FileUser) -> bool:
    return any(without_run_link(own) in without_run_link(path).parents for own in user.paths)
