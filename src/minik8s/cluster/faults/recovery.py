"""Measures the outage during a fault, and waits afterwards until the affected components are healthy again."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster.clients import health
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.component_states import ComponentStates
from minik8s.cluster.faults.outage import SETTLE_S, ClusterStoppedError, Outage, OutageProbe, wait_until
from minik8s.cluster.faults.target_resolver import AffectedComponents
from minik8s.cluster.faults.targets import (
    LINKS,
    can_be_healthy_despite_faults,
)
from minik8s.cluster.processes.lasting_faults import has_supervisor


class _EndedFault(NamedTuple):
    """A fault that has ended, and whose components have not been seen healthy yet."""

    victims: AffectedComponents
    is_new: bool  # whether the components get new processes


class RecoveryWaiter:
    """Keeps track of overlapping faults, so that it waits for a component only when that can recover."""

    def __init__(self, cluster: Cluster, directory: Path, probe: OutageProbe, *, measures_outages: bool) -> None:
        self._cluster = cluster
        self._directory = directory
        self._probe = probe
        self._measures_outages = measures_outages
        self._certificates = ClusterCertificates(cluster, directory / "pki")
        self._states = ComponentStates(cluster, directory)
        self._victims_of_lasting_faults: list[AffectedComponents] = []
        self._ended_faults: list[_EndedFault] = []

    @contextmanager
    def measure_and_await(
        self, description: str, victims: AffectedComponents, *, is_new: bool = False, kind: str = ""
    ) -> Iterator[Outage]:
        """Measure the effect of a fault, and wait at its end until all components are healthy.

        `is_new` says that the fault kills the components, so that they recover in new processes. Components that cannot
        recover because of another fault are checked at the end of that fault. `kind` is that of the fault log.
        """
        can_write = self._measures_outages and self.can_recover_despite_faults(victims)
        what = f"{description} {victims.title}"
        with (
            self._probe.measure_outage(what, victims.names, can_write=can_write, kind=kind) as outage,
            self.measure_takeover(victims, outage, is_killed=is_new),
        ):
            self._victims_of_lasting_faults.append(victims)
            try:
                yield outage
            finally:
                self._victims_of_lasting_faults.remove(victims)
                self._ended_faults.append(_EndedFault(victims, is_new))
                self._wait_for_ended_faults()

    @contextmanager
    def measure_takeover(self, victims: AffectedComponents, outage: Outage, *, is_killed: bool) -> Iterator[None]:
        """Let the outage report the takeover, if a leading instance is hit. A killed one's successor is awaited."""
        if not victims.leader or victims.leader.instance not in victims.names:
            yield
            return
        kind, _, _ = victims.leader.instance.partition("-")  # as in "scheduler-1"
        with self._probe.measure_takeover(kind, victims.leader) as takeover:
            outage.add_takeover(takeover)
            yield
            if is_killed and self._can_become_healthy(victims):
                takeover.wait(SETTLE_S)

    def wait_until_healthy(self, victims: AffectedComponents, *, is_new: bool) -> None:
        """Wait until the /readyz of each component succeeds; with `is_new`, in new processes."""
        if victims.names == [LINKS]:
            self._require_running_cluster()
            victims = self._apiservers_without_faults()

        def are_healthy() -> bool:
            self._require_running_cluster()
            processes = self._states.processes(victims.names)
            has_old_process = any(process in victims.processes for process in processes.values())
            if len(processes) < len(victims.names) or (is_new and has_old_process):
                return False
            return all(
                health.check_component_health(self._cluster, self._certificates, name, process.pid) == "ok"
                for name, process in processes.items()
            )

        if victims.are_components:
            wait_until(are_healthy, f"{', '.join(victims.names)} to be healthy again")

    def can_recover_despite_faults(self, victims: AffectedComponents) -> bool:
        """Whether the faults that still last leave the cluster enough for these components to be healthy."""
        return can_be_healthy_despite_faults(victims.names, self._cluster, self._names_with_lasting_faults())

    def _require_running_cluster(self) -> None:
        if not has_supervisor(self._directory):
            raise ClusterStoppedError

    def _wait_for_ended_faults(self) -> None:
        recovering = [fault for fault in self._ended_faults if self._can_become_healthy(fault.victims)]
        for fault in recovering:
            self._ended_faults.remove(fault)
            self.wait_until_healthy(fault.victims, is_new=fault.is_new)

    def _can_become_healthy(self, victims: AffectedComponents) -> bool:
        """Whether the components have no other fault themselves, and can recover despite the faults of others."""
        has_other_fault = any(name in victims.names for name in self._names_with_lasting_faults())
        if has_other_fault or any(self._states.is_cut(name) for name in victims.names):
            return False
        return self.can_recover_despite_faults(victims)

    def _names_with_lasting_faults(self) -> list[str]:
        return [name for victims in self._victims_of_lasting_faults for name in victims.names]

    def _apiservers_without_faults(self) -> AffectedComponents:
        """Return the API servers that must recover after a fault of the store's connections."""
        with_faults = {*self._states.held(), *self._names_with_lasting_faults()}
        names = [name for name in self._cluster.apiserver_names if name not in with_faults]
        can_recover = can_be_healthy_despite_faults(names, self._cluster, with_faults)
        return AffectedComponents(names=names if can_recover else [], processes=[], title=LINKS)
