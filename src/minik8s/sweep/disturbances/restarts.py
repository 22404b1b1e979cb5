"""The idle programs are restarted, or replaced by their next release. Their objects should not notice it."""

from collections.abc import Callable, Iterator, Sequence
from typing import ClassVar

from minik8s.sweep.checks.replaced_objects import replaced_pods, rewritten_objects
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.injection import ExternalChangeInjection
from minik8s.sweep.observation.comparable_objects import Document
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.undisturbed_runs import UndisturbedRuns


class IdleControllerRestart(ExternalChangeInjection):
    """A restart of the idle programs. It must not replace pods or rewrite objects."""

    kinds: ClassVar = {"idle-restart": "the idle program is restarted"}
    group = "releases"
    _before: Sequence[Document] = ()

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        if undisturbed.primary_objects:
            yield Disturbance("idle-restart")

    def after_first_step(self) -> bool:
        self.run.wait_until_settled()  # The run has only waited for the usual objects, and not for late writes.
        self._before = self.run.changed_objects()
        self.mark_disturbed()
        self.run.restart_programs()
        self.run.wait_until_settled()
        return True

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        before, undisturbed = () if end.phase else self._before, self.run.undisturbed
        replaced = replaced_pods(DifferenceKind.REPLACED, before, end.documents, undisturbed)
        return [*replaced, *rewritten_objects(before, end.documents, undisturbed), *differences]


class ControllerReleaseUpgrade(ExternalChangeInjection):
    """The previous release handles the first step. The programs must then reach the objects of a new installation."""

    kinds: ClassVar = {"upgraded": "the program takes over from its previous release"}
    group = "releases"
    _before: Sequence[Document] = ()

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        if undisturbed.has_previous_release:
            yield Disturbance("upgraded")

    def before_start(self) -> None:
        self.run.use_previous_release(is_used=True)
        self.stack.callback(self.run.use_previous_release, is_used=False)

    def run_step(self, phase: int, step: Callable[[], None]) -> None:
        if phase:
            step()
            return
        step()
        self.run.wait_until_settled(is_patient=True)
        if self.run.exit_codes() or not any(each.has_changed for each in self.run.requests):
            log = "".join(f". It printed: {line}" for line in self.run.outcome.error_log[-1:])
            self.run.outcome.failure = self.run.outcome.failure or f"it ends, or changes no object{log}"
        if self.run.outcome.failure:
            self.end_run_as_not_injectable(f"the previous release does not work: {self.run.outcome.failure}")
            return
        self._before = self.run.changed_objects()
        self.mark_disturbed()
        self.stack.close()
        self.run.requests, self.run.outcome.start_requests = [], []  # The previous release has had other roles.
        self.run.restart_programs()
        self.run.wait_until_settled()

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        return self.without_derived_objects(differences) if self.hit_count else []

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        before = () if end.phase else self._before
        return [*differences, *replaced_pods(DifferenceKind.ROLLED, before, end.documents, self.run.undisturbed)]
