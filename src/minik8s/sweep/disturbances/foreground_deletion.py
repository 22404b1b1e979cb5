"""The resource is deleted in the foreground, as Argo CD does: it stays until its dependents are gone."""

from collections.abc import Callable, Iterator
from typing import ClassVar

from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.injection import ExternalChangeInjection
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns


class ForegroundDeletion(ExternalChangeInjection):
    """The deletion must end, although the programs still see the resource while its dependents vanish."""

    kinds: ClassVar = {"foreground-deletion": "the resource is deleted in the foreground"}
    group = "user"

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        # Later steps may apply objects that the manifest does not have.
        if undisturbed.primary_objects and len(undisturbed.runs[0].steps) == 1:
            yield Disturbance("foreground-deletion")

    def run_step(self, phase: int, step: Callable[[], None]) -> None:
        if not phase:
            step()
            return
        self.mark_disturbed()
        try:
            for each in self.run.undisturbed.manifest_objects:
                self.run.client.delete(each, propagation="Foreground")
        except RequestDeniedByCluster as error:
            self.end_run_as_not_injectable(f"the cluster does not allow it: {error}")
