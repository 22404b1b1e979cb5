"""Moves the time of a running cluster forward, so that everything due until then happens now.

Time moves in steps, so that events that depend on each other happen: a lost node is tainted first, and then its pods
are evicted. In each step, the nodes move first and renew their heartbeats. The components that check heartbeats move
after them.
"""

import http.client
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from time import sleep

from minik8s.cluster.clients.api import ApiClient
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults import fault_log
from minik8s.cluster.faults.outage import FaultError
from minik8s.cluster.processes.component_locks import clock_offset_directory
from minik8s.cluster.processes.process_identity import Process
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.kit.time import clock_offset
from minik8s.kit.time.clock import SystemClock, rfc3339

STEPS_MAX = 10
STEP_S_MIN = 60.0
_WATCHERS = ("controllers", "scheduler", "cloud")
"""The components that check heartbeats."""
_ANSWER_S = 1.0  # A component that has not moved by then is paused or stopped.
_HEARTBEATS_S = 10.0  # how long to wait for the heartbeats of healthy nodes
_QUIET_S, _SETTLE_S = 0.1, 1.0
_LOOK_EVERY_S = 0.005
_EVENTS_S = 3600.0  # the TTL of events


def cluster_time_s(directory: Path) -> float:
    """Return the current time of the cluster."""
    return SystemClock().now_s() + clock_offset.read_offset(clock_offset_directory(directory))


def advance_clock(cluster: Cluster, directory: Path, by_s: float, step_s: float = 0.0) -> None:
    """Move the time forward by `by_s`, and wait until it has taken effect. Raises FaultError if that is not
    possible."""
    if not cluster.links:
        raise FaultError(
            f"cluster {cluster.name} does not support a changed time: make one with minik8s up --fault-injection"
        )
    if cluster.is_rootless:  # Its processes do not know their pids on this machine.
        raise FaultError("with the engine oci only root can move a cluster's time")
    if by_s < 0 or step_s < 0:
        raise FaultError("time can only move forward")
    traveller = _ClockSkip(cluster, directory)
    traveller.check_preconditions()
    step_s = step_s or max(STEP_S_MIN, by_s / STEPS_MAX)
    fault_log.append_fault(directory, fault_log.new_fault(f"moved the cluster's time forward by {by_s:g} s"))
    while by_s > 0:
        traveller.advance_one_step(min(step_s, by_s))
        by_s -= step_s
    traveller.delete_expired_events()


def split_off_heartbeat_checkers(processes: Mapping[str, Process]) -> tuple[dict[str, Process], dict[str, Process]]:
    """Split components into those that move first, and those that check heartbeats, with all that share their
    processes."""
    watching = {process for name, process in processes.items() if name.startswith(_WATCHERS)}
    first = {name: process for name, process in processes.items() if process not in watching}
    return first, {name: process for name, process in processes.items() if process in watching}


class _ClockSkip:
    """Moves the time of one cluster's components step by step, and waits for the effects."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._cluster, self._directory = cluster, directory
        self._folder = clock_offset_directory(directory)
        self._api = ApiClient(cluster.api_url, ClusterCertificates(cluster, directory / "pki").admin_identity())

    def check_preconditions(self) -> None:
        """Check that the cluster can follow. Raises FaultError."""
        self._component_processes()
        if not self._api.is_ready():
            raise FaultError(
                f"no API server of cluster {self._cluster.name} is ready, so nothing would happen: minik8s status "
                "shows what is missing"
            )

    def advance_one_step(self, by_s: float) -> None:
        moved_s = clock_offset.read_offset(self._folder) + by_s
        clock_offset.write_offset(self._folder, moved_s)
        fault_log.append_fault(self._directory, fault_log.new_fault("", moved_s=by_s))
        first, watchers = split_off_heartbeat_checkers(self._component_processes())
        there = self._notify_new_time(moved_s, first)
        self._wait_for_heartbeats([name.removeprefix("kubelet-") for name in there], cluster_time_s(self._directory))
        self._notify_new_time(moved_s, watchers)
        self._wait_until_writes_stop()

    def delete_expired_events(self) -> None:
        """Delete expired events. The store would delete them, but uses the machine's time."""
        oldest = rfc3339(cluster_time_s(self._directory) - _EVENTS_S)
        for event in self._api.get("/api/v1/events")["items"]:
            last = event.get("lastTimestamp") or event.get("eventTime") or event["metadata"]["creationTimestamp"]
            if last < oldest:
                meta = event["metadata"]
                self._api.delete(f"/api/v1/namespaces/{meta['namespace']}/events/{meta['name']}")

    def _component_processes(self) -> dict[str, Process]:
        state = read_state(self._directory)
        if state is None or not state.supervisor.is_alive():
            raise FaultError(f"cluster {self._cluster.name} is not running: minik8s up")
        following = clock_offset.offsets_by_pid(self._folder)
        return {
            task.name: task.process
            for task in state.tasks
            if task.process and task.process.pid in following and task.process.is_alive()
        }

    def _notify_new_time(self, moved_s: float, processes: dict[str, Process]) -> list[str]:
        """Tell processes to read the new time. Returns the names of those that have."""
        for process in processes.values():
            process.kill(clock_offset.SIGNAL)

        def late() -> set[int]:
            followers = clock_offset.offsets_by_pid(self._folder)
            return {process.pid for process in processes.values() if followers.get(process.pid) != moved_s}

        _wait_until(lambda: not late(), _ANSWER_S)
        return [name for name, process in processes.items() if process.pid not in late()]

    def _wait_for_heartbeats(self, nodes: Iterable[str], since_s: float) -> None:
        """Wait for the heartbeats of healthy nodes; of all nodes if one process runs many."""
        names = set(nodes)

        def have_renewed() -> bool:
            leases = self._api.get("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases")["items"]
            mine = [lease for lease in leases if lease["metadata"]["name"] in names or "nodes" in names]
            return all(datetime.fromisoformat(lease["spec"]["renewTime"]).timestamp() > since_s - 1 for lease in mine)

        with suppress(OSError, http.client.HTTPException):
            _wait_until(have_renewed, _HEARTBEATS_S)

    def _wait_until_writes_stop(self) -> None:
        """Wait for the controllers, until there are no writes for a moment."""
        seen = ""

        def is_quiet() -> bool:
            nonlocal seen
            before, seen = seen, self._api.get("/api/v1/namespaces?limit=1")["metadata"]["resourceVersion"]
            if before != seen:
                sleep(_QUIET_S)
            return before == seen

        with suppress(OSError, http.client.HTTPException):
            _wait_until(is_quiet, _SETTLE_S)


def _wait_until(condition: Callable[[], bool], within_s: float) -> None:
    clock = SystemClock()
    deadline_s = clock.monotonic_s() + within_s
    while not condition() and clock.monotonic_s() < deadline_s:
        sleep(_LOOK_EVERY_S)
