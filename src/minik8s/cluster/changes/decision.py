"""Decides what `up` does to an existing cluster: the steps to the wanted settings, and what forbids them. Pure.

preview.py collects what the decision needs to know, and live_change.py carries out the steps.
"""

from collections.abc import Iterator
from pathlib import Path

import msgspec

from minik8s.api.documents import labels_of, name_of, node_of
from minik8s.cluster.changes import data_refusals
from minik8s.cluster.changes.file_users import FileUsage
from minik8s.cluster.changes.lost_files import lost_file_refusals, lost_file_risks
from minik8s.cluster.changes.node_patches import taints_of
from minik8s.cluster.changes.steps import ChangeStep, PartStep, SettingStep, label_part, part_steps, taint_part
from minik8s.cluster.changes.usage import RunningCluster
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.requested_settings import FLAGS_NEEDING_RESTART, restart_error
from minik8s.kit.process.advice import advised_command


class ClusterChange(msgspec.Struct, frozen=True):
    """The difference between a cluster and the wanted one. If there is a refusal, no step is taken."""

    steps: list[ChangeStep] = []
    refusals: list[str] = []
    warnings: list[str] = []


def decide_change(
    stored: Cluster,
    wanted: Cluster,
    directory: Path,
    running: RunningCluster | None,
    *,
    stores: int | None = None,
    is_from_file: bool = False,
    usage: FileUsage | None = None,
) -> ClusterChange:
    """Return the change from one record to another. `running` is None for a stopped cluster.

    `stores` is the wanted number of store members, which the record gets only when they have joined. `usage` is
    None if the change concerns no files.
    """
    parts = part_steps(stored.possible_states, wanted)
    if running:
        parts = list(dict.fromkeys([*parts, *_lost_labels_and_taints(wanted, running)]))
    restarts = list(_steps_needing_restart(stored, wanted))
    steps: list[ChangeStep] = [*parts, *restarts]
    if stores not in (None, len(stored.store_names)) and not stored.has_external_store:
        steps.append(SettingStep("--stores", str(len(stored.store_names)), str(stores)))
    losses = lost_file_refusals(stored, wanted, directory, usage) if usage else []
    risks = lost_file_risks(stored, wanted, directory, usage) if usage and not losses else []
    if running is None and not (is_from_file or (usage and usage.restates_nodes)):
        # Scripts rely on `down` and `up --nodes`. Pods keep their nodes at the start, so a warning comes in time.
        return ClusterChange(steps, losses, warnings=risks)
    losses += [f"the nodes cannot change, as {risk}" for risk in risks]
    if running is None:
        removals = _undrained_removals(stored, wanted, directory) if is_from_file else []
        evictions = _unchecked_evictions(wanted, directory, usage) if usage and usage.restates_nodes else []
        return ClusterChange(steps, removals or losses or evictions)

    flags = [step.flag for step in restarts]
    refusals = []
    if stored.nodes != wanted.nodes and _needs_restart_for_nodes(stored, running):
        flags.append("--nodes")
    elif (parts or stored.live_settings != wanted.live_settings) and not running.takes_changes:
        refusals.append(_old_release_error(directory))
    else:
        refusals += data_refusals.node_refusals(stored, wanted, directory, running)
        refusals += data_refusals.taint_refusals(wanted, running)
        refusals += data_refusals.mount_refusals(stored, wanted, running)
        refusals = refusals or losses
    if flags:
        refusals.insert(0, restart_error(flags, directory))
    if running.port_error:
        refusals.append(running.port_error)
    return ClusterChange(steps, refusals)


def _undrained_removals(stored: Cluster, wanted: Cluster, directory: Path) -> list[str]:
    """Refuse what a file takes from a stopped cluster, where no pod is drained. Only flags may do that."""
    steps = part_steps([stored.possible_states[-1]], wanted)
    return [
        f"cluster {stored.name} is stopped, so a file cannot remove the {step.part.kind} "
        f"{step.part.value}: first run {advised_command(directory, 'up')} without the file"
        for step in steps
        if step.is_removal and step.part.kind in ("node", "mount")
    ]


def _unchecked_evictions(wanted: Cluster, directory: Path, usage: FileUsage) -> list[str]:
    """Refuse the taints that would evict pods at the start of a stopped cluster, whatever data those have."""
    evictions = data_refusals.taint_evictions(usage.pods, usage.nodes, wanted)
    return [
        f"cluster {wanted.name} is stopped, so a file cannot add the taint {taint}, which evicts pods from {node}: "
        f"first run {advised_command(directory, 'up')} without the file"
        for node, taint in dict.fromkeys((node_of(pod), taint) for pod, taint in evictions)
    ]


def _needs_restart_for_nodes(cluster: Cluster, running: RunningCluster) -> bool:
    if cluster.is_realistic or cluster.is_copy:  # Clients add and delete their nodes through the API.
        return True
    if cluster.has_networks:
        return running.takes_changes and not running.can_add_networks
    return cluster.engine == "process" and not cluster.nodes  # Only a start can give the cluster its networks.


def _old_release_error(directory: Path) -> str:
    upgrade, down = advised_command(directory, "upgrade"), advised_command(directory, "down")
    return (
        f"cluster {directory.name} is running as a fork or with another release, so its nodes, ports and mounts "
        f"cannot change: first run {upgrade} or {down}"
    )


def _steps_needing_restart(stored: Cluster, wanted: Cluster) -> Iterator[SettingStep]:
    for field, flag in FLAGS_NEEDING_RESTART.items():
        old, new = getattr(stored, field), getattr(wanted, field)
        if old == new:
            continue
        if field != "extra_config":
            yield SettingStep(flag, _as_text(old), _as_text(new))
            continue
        for key in sorted({*old, *new}):
            if old.get(key) != new.get(key):
                yield SettingStep(f"{flag} {key}", _as_text(old.get(key)), _as_text(new.get(key)))


def _as_text(value: object) -> str:
    return "its default" if value is None else msgspec.json.encode(value).decode()


def _lost_labels_and_taints(wanted: Cluster, running: RunningCluster) -> Iterator[PartStep]:
    """Yield a step for each stated label and taint that a client has changed or removed."""
    for node in running.restated_nodes:
        name = name_of(node)
        if wanted.local_name(name) not in wanted.node_names:
            continue
        settings = wanted.settings_of(wanted.local_name(name))
        for key, value in settings.labels.items():
            if labels_of(node).get(key) != value:
                yield PartStep(label_part(name, key, value))
        for taint in settings.taints:
            if taint not in taints_of(node):
                yield PartStep(taint_part(name, taint))
