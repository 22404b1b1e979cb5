"""Injects the faults that a user starts on the page, as `minik8s fault` does, and reports how long writes stopped."""

import threading
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.known_members import spans_machines
from minik8s.cluster.faults.fault_waiting import wait_during_fault
from minik8s.cluster.faults.faults import END_OTHER_FAULT, ClusterFaultInjector
from minik8s.cluster.faults.outage import FaultError, Outage
from minik8s.cluster.processes.component_locks import injected_faults_directory
from minik8s.kit.process.network_fault_files import read_injected_faults

# The defaults of `minik8s fault`.
_DELAY_S = 0.2
_DISK_DELAY_S = 1.0


class _ActiveFault(NamedTuple):
    """A fault that lasts until the user ends it."""

    end: threading.Event
    thread: threading.Thread
    errors: list[FaultError]  # with which the thread has ended


class UiFaultInjector:
    """Starts and ends faults. Its methods block, and raise FaultError."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._faults = ClusterFaultInjector(cluster, directory)
        self._active_faults: dict[str, _ActiveFault] = {}
        connection_faults = [] if spans_machines(cluster, directory) else ["partition", "delay"]
        self.actions = ["kill", "stop", "pause", *connection_faults, "slow-disk"]

    def perform_action(self, action: str, target: str) -> str:
        """Start a fault, or end it with the action `revive`. Returns what happened, once writes succeed again."""
        if action == "revive":
            return self._end_fault(target)
        if target in self._active_faults:
            raise FaultError(f"{target} has a fault already: revive it first")
        match action:
            case "kill":
                outage = self._faults.kill(target)
            case "stop":
                outage = self._start_fault(self._faults.killed(target), target)
            case "pause":
                outage = self._start_fault(self._faults.keep_paused(target), target)
            case "partition":
                outage = self._start_fault(self._faults.keep_partitioned(target), target)
            case "delay":
                outage = self._start_fault(self._faults.keep_delayed(target, _DELAY_S), target)
            case "slow-disk":
                outage = self._start_fault(self._faults.keep_disk_slow(target, _DISK_DELAY_S), target)
            case _:
                raise FaultError(f"there is no action {action!r}; there are {', '.join(self.actions)}, revive")
        return str(outage)

    def _start_fault(self, fault: AbstractContextManager[Outage], target: str) -> Outage:
        """Keep a fault active in a thread of its own, until it is revived."""
        started = threading.Event()
        end = threading.Event()
        # The thread puts its result into one of these lists before it sets `started`, unless it crashes.
        outages: list[Outage] = []
        errors: list[FaultError] = []

        def hold() -> None:
            try:
                with fault as outage:
                    outages.append(outage)
                    started.set()
                    wait_during_fault(outage.has_cluster_stopped, over=end)
            except FaultError as error:
                errors.append(error)
            except OSError as error:
                errors.append(FaultError(f"the fault of {target} could not {'end' if outages else 'begin'}: {error}"))
            finally:
                self._active_faults.pop(target, None)
                started.set()

        thread = threading.Thread(target=hold, daemon=True, name=f"minik8s-fault-{target}")
        self._active_faults[target] = _ActiveFault(end, thread, errors)
        thread.start()

        started.wait()
        if outages:
            return outages[0]
        if errors:
            raise errors[0]
        raise FaultError(f"the fault of {target} could not begin: the output of `minik8s ui` says why")

    def _end_fault(self, target: str) -> str:
        active = self._active_faults.get(target)
        if active is None:
            return self._resume(target)
        active.end.set()
        active.thread.join()
        if active.errors:
            raise active.errors[0]
        return f"{target} works again"

    def _resume(self, target: str) -> str:
        """Resume a component that another program has paused. Its other faults cannot be ended here."""
        resumed = self._faults.resume(target)
        for fault in read_injected_faults(injected_faults_directory(self._faults.directory)):
            if target in fault.targets:
                raise FaultError(f"{target} has the fault `{fault.kind}` of another program: {END_OTHER_FAULT}")
        return f"resumed {', '.join(resumed)}"

    def close(self) -> None:
        """End all faults, and wait until the components are healthy."""
        for active in list(self._active_faults.values()):  # a copy, as each thread removes its fault
            active.end.set()
        for active in list(self._active_faults.values()):
            active.thread.join()
