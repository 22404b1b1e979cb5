"""Changes the nodes, ports and mounts of a running cluster, for `minik8s up`.

    decide ─▶ record the wish ─▶ drain ─▶ record the settings ─▶ networks and processes ─▶ Nodes ─▶ record the end

Until the end, the record lists all settings that parts of the cluster may have (`unfinished`). Each step brings its
part from any of those to the wanted ones, so the next `up` completes a change that was killed.
"""

from collections.abc import Callable, Container
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from minik8s.api.core_v1 import NODES
from minik8s.client.blocking.rest import RestClient
from minik8s.cluster.addons.default_objects import ensure_mapped_ports_rbac
from minik8s.cluster.changes.decision import ClusterChange
from minik8s.cluster.changes.drain import NodeDrain
from minik8s.cluster.changes.node_objects import mark_change_finished, update_nodes
from minik8s.cluster.changes.node_patches import new_node
from minik8s.cluster.changes.preview import preview_change
from minik8s.cluster.changes.steps import PartStep
from minik8s.cluster.clients.api import API_FAILURES, admin_api
from minik8s.cluster.directory.cluster import Cluster, load_cluster, save_cluster
from minik8s.cluster.directory.known_members import with_known_members
from minik8s.cluster.directory.record import LiveSettings
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import RequestedSettings, begin_live_change, wanted_record
from minik8s.cluster.processes.supervisor_state import is_running
from minik8s.cluster.startup.wait_until_ready import StartupTimeoutError, wait_for
from minik8s.kit.time.clock import SystemClock
lazy from minik8s.cluster.live_components import update_components

_STEPS_PRINTED_MAX = 40  # beyond these, only removals


def change_running_cluster(
    directory: Path, settings: RequestedSettings, report: Callable[[str], None], wait_s: float
) -> None:
    """Give a running cluster the requested nodes, ports and mounts. Raises ClusterError, StartupError, OSError.

    The caller holds the cluster's lock, and afterwards waits until it is ready. Nothing changes if a step is refused.
    """
    change = check_change(directory, settings)
    stored = load_cluster(directory)
    assert stored is not None
    steps = [step for step in change.steps if isinstance(step, PartStep)]
    wanted = wanted_record(stored, settings).live_settings
    if not (steps or stored.unfinished or wanted != stored.live_settings):
        return
    if stored.unfinished:
        report("completing a change that was interrupted")
    report_steps(steps, report)
    with closing(admin_api(stored, directory, keep_alive=True)) as api:
        _LiveChange(directory, api, report, wait_s, settings).run(wanted)


def check_change(directory: Path, settings: RequestedSettings) -> ClusterChange:
    """Return the change of a running or stopped cluster. Raises ClusterError if it is refused, and OSError."""
    change = preview_change(directory, settings)
    if change.refusals and (stored := load_cluster(directory)):
        raise ClusterError("\n".join([*change.refusals, *_interruption_note(stored)]))
    return change


def report_steps(steps: list[PartStep], report: Callable[[str], None]) -> None:
    """Print each removal, and the other steps unless they are many."""
    printed = [step for step in steps if step.is_removal or len(steps) <= _STEPS_PRINTED_MAX]
    for step in printed:
        report(str(step))
    if len(printed) < len(steps):
        report(f"add {len(steps) - len(printed)} nodes, labels, taints, ports and mounts")


def finish_node_objects(
    api: RestClient, cluster: Cluster, directory: Path, wait_s: float, *, was_running: bool, restates: bool
) -> None:
    """Complete a change whose components run already. Raises StartupError, ClusterError, OSError."""
    update = partial(update_nodes, api, cluster, was_running=was_running, restates=restates)
    _repeat_request(update, "the change of the Nodes", directory, wait_s)
    mark_change_finished(directory)


def _interruption_note(stored: Cluster) -> list[str]:
    if stored.possible_states[-1].live_settings == stored.live_settings:
        return []
    return ["An interrupted `up` has asked for a change. To take it back, give the earlier --nodes, --mount or file."]


@dataclass(slots=True)
class _LiveChange:
    """Carries out a change that has been decided."""

    directory: Path
    api: RestClient
    report: Callable[[str], None]
    wait_s: float
    settings: RequestedSettings

    def run(self, wanted: LiveSettings) -> None:
        cluster = begin_live_change(self.directory, wanted)
        if leaving := cluster.registered_names[wanted.nodes :]:
            try:
                self._drain(leaving)
            except (StartupTimeoutError, ClusterError) as error:
                self._apply(cluster.heading_for(cluster.live_settings), restates=False)
                raise ClusterError(f"{error}\nThe cluster keeps its nodes and its other settings.") from error
        self._apply(cluster.with_live_settings(wanted), restates=self.settings.restates_nodes)

    def _drain(self, nodes: list[str]) -> None:
        drain = NodeDrain(self.api, nodes, self.report)
        self._wait(drain.keep_pods_away, "the taints of the nodes that leave")
        self._check_again()  # A pod or a volume may have come before the taint.
        try:
            self._wait(drain.evict_pods, "the drain")
        except StartupTimeoutError as error:
            way_out = "Make room on other nodes, relax the PodDisruptionBudget, or give a longer --wait."
            problem = f"the drain of {', '.join(nodes)} did not end in {self.wait_s:g} s"
            raise StartupTimeoutError("\n".join([f"{problem}:", *drain.obstacles, way_out])) from error
        self._check_again()  # A pod may have written files when it ended.

    def _check_again(self) -> None:
        if refusals := preview_change(self.directory, self.settings).refusals:
            raise ClusterError("\n".join(refusals))

    def _apply(self, cluster: Cluster, *, restates: bool) -> None:
        """Bring all parts to a record that is `heading_for` its own settings."""
        save_cluster(cluster, self.directory)
        self._wait(partial(ensure_mapped_ports_rbac, self.api, cluster), "the proxy's rights")
        fewest_nodes = min(state.nodes for state in cluster.possible_states)
        for node in cluster.node_names[fewest_nodes : len(cluster.node_settings)]:
            if cluster.settings_of(node).labels or cluster.settings_of(node).taints:
                create = partial(self.api.create, NODES.path(), new_node(cluster, node))
                _repeat_request(create, f"the Node {cluster.registered_name(node)}", self.directory, self.wait_s)
        update_components(with_known_members(cluster, self.directory), self.directory, self._wait)
        finish_node_objects(self.api, cluster, self.directory, self.wait_s, was_running=True, restates=restates)

    def _wait(self, is_reached: Callable[[], bool], description: str, required: Container[str] = ()) -> None:
        _wait(is_reached, description, self.directory, self.wait_s, required)


def _wait(
    is_reached: Callable[[], bool], description: str, directory: Path, wait_s: float, required: Container[str] = ()
) -> None:
    """Wait for a condition. Only a failure of the `required` components ends the change."""
    is_supervised = partial(is_running, directory)
    wait_for(
        is_reached, description, directory, is_supervised, wait_s, clock=SystemClock(), concerns=required.__contains__
    )


def _repeat_request(request: Callable[[], bool | None], description: str, directory: Path, wait_s: float) -> None:
    """Repeat requests to the API until they succeed, and do not return False. A timeout names the last failure."""
    failures: list[Exception] = []

    def succeeds() -> bool:
        try:
            return request() is not False
        except API_FAILURES as error:
            failures[:] = [error]
            return False

    try:
        _wait(succeeds, description, directory, wait_s)
    except StartupTimeoutError as timeout:
        raise StartupTimeoutError("\n".join(map(str, [timeout, *failures]))) from timeout
