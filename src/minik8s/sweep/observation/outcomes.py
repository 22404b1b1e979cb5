"""Compares the results of a scenario's runs: final objects, endless writes, crashes and failed assertions. Pure.

A `Baseline` is learned from several undisturbed runs. A race can spoil some of them.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from copy import copy
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from minik8s.api.documents import Document
from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.harness.changes import StoreChange
from minik8s.harness.failures import last_error
from minik8s.harness.program import ProgramEvent
from minik8s.harness.stack_traces import StackTrace
from minik8s.sweep.observation.addresses import lost_addresses, with_exchanged_addresses_as_remarks
from minik8s.sweep.observation.check import Check
from minik8s.sweep.observation.comparable_objects import (
    Fields,
    NamePatterns,
    ObjectId,
    base_state,
    comparable_state,
    most_common,
    object_id,
    template_hash_of,
    values_in_most_runs,
)
from minik8s.sweep.observation.difference_kinds import SURVIVED_PANIC, DifferenceKind
from minik8s.sweep.observation.differences import Difference, Exemptions, is_harmful, without_status_of_readier_object
from minik8s.sweep.observation.write_loops import find_write_loops

_KEPT_KINDS = frozenset(("Secret", "PersistentVolumeClaim", "PersistentVolume", "Namespace", "Service", "StatefulSet"))
"""Kinds whose objects lose data or addresses if they are deleted and created again."""
_EXITS = 2
"""A program that ends more often than this in one run does not recover."""


class StateAfterStep(NamedTuple):
    """The state of a run after one of its steps."""

    phase: int  # the number of the step, from 0
    steps_left: int  # 0 after the deletion
    documents: Sequence[Document]
    refused: Sequence[LoggedRequest] = ()  # the requests that are still refused
    errors: Sequence[str] = ()  # the errors that are still logged
    has_simulated_exec: bool = False  # whether the programs have run a command in a simulated pod


@dataclass
class RunOutcome:
    """The result of one run of a scenario: objects after each step, requests, changes, exit codes and logs."""

    phases: list[list[Document]] = field(default_factory=list)
    """The objects at the end of each step, and at last after the deletion."""
    steps: Sequence[str] = ()
    """The names of the scenario's steps, without the deletion. A run that goes wrong can end before the last one."""
    refused: dict[int, list[LoggedRequest]] = field(default_factory=dict)
    errors: dict[int, list[str]] = field(default_factory=dict)
    """For each step, the requests that were still refused at its end, and the errors that were still logged."""
    requests: list[LoggedRequest] = field(default_factory=list)
    """The requests of the programs during the scenario."""
    start_requests: list[LoggedRequest] = field(default_factory=list)
    """The requests of the programs before the first step."""
    readiness: frozenset[str] = frozenset()
    """What the programs did before the first step, see `watches_and_leases_of`."""
    hits: int = 0
    """The number of requests that the disturbance affected."""
    disturbed_at: str = ""
    """When a disturbance has changed objects, in the format of the requests' times."""
    earlier_requests: int = 0
    earlier_events: int = 0
    """How many requests and Events the run had at that time."""
    obstacle: str = ""
    """Why the disturbance could not take effect."""
    spec_changes: list[str] = field(default_factory=list)
    """The changes of a generated spec that the cluster has allowed."""
    spec_updates: int = 0
    """How often the resource with this spec was updated."""
    silent_changes: list[str] = field(default_factory=list)
    """Those of the changes whose own update has changed no other object."""
    culprits: dict[str, str] = field(default_factory=dict)
    """For the ID of a difference, the change whose own update has led to it."""
    judged: dict[int, list[Difference]] = field(default_factory=dict)
    """The differences of the steps that an expectation has judged, as the disturbance causes some on its own."""
    checked: list[Difference] = field(default_factory=list)
    """What the `DISTURBED_RUN_CHECKS` find in this run, and in no undisturbed one."""
    forbidden: list[Difference] = field(default_factory=list)
    """The requests that the roles of the programs forbid, and that undisturbed runs do not make."""
    first_step_requests: int = 0
    """How many of `requests` belong to the first step."""
    changes: list[StoreChange] = field(default_factory=list)
    changed: frozenset[str] = frozenset()
    """The resources of all objects that have changed."""
    unsettled_changes: list[StoreChange] = field(default_factory=list)
    """The last changes of a run that did not settle."""
    warning_reasons: frozenset[str] = frozenset()
    """The reasons of the warning events of this run."""
    writers: dict[int, str] = field(default_factory=dict)
    """Who has made these changes, by their revisions."""
    ended: frozenset[int] = frozenset()
    """The numbers of the programs that have ended with the exit code 0, as scripts do."""
    failed: frozenset[int] = frozenset()
    """The numbers of the programs that have ended with another exit code at least once."""
    exit_codes: list[int] = field(default_factory=list)
    """The exit codes of programs that ended by themselves."""
    program_events: list[ProgramEvent] = field(default_factory=list)
    log: list[str] = field(default_factory=list)
    """The last lines that the programs have printed in this run."""
    error_log: list[str] = field(default_factory=list)
    """The first line of each error that they have printed."""
    failure: str = ""
    """The message of a failed assertion of the user's test."""
    has_simulated_exec: bool = False
    """Whether the programs have run a command in a simulated pod, or sent it a request. Neither gets a real answer."""
    exceptions: list[str] = field(default_factory=list)
    """The lines with errors of their own code that the programs have printed before such a command."""
    is_inactive: bool = False
    """Whether the programs were restarted, and have not started any watch since."""
    lasted_s: float = 0.0
    timeline: bytes = b""
    """The document for a page about the run, if pages are wanted."""
    stack_traces: list[StackTrace] = field(default_factory=list)
    """The panics and exceptions that the programs have printed."""
    diagnoses: dict[int, list[str]] = field(default_factory=dict)
    """For each step, why pods and workloads are not ready at its end."""
    failed_probe: str = ""
    """How the liveness probe of a program fails at the end of the run."""
    longest_pause_s: float = 0.0
    """The longest time within a step for which nothing has happened before the objects changed again."""
    pending_retry_s: float = 0.0
    """If the run has given up before a retry of the programs: how long it would have had to wait in all."""
    is_mended_by_restart: bool = False
    """Whether the programs were restarted after the run, and have then removed its main difference."""

    def crash_difference(self, kind: Check, how_often: str = "") -> Difference:
        """Return the last exit of a program as a difference."""
        errors = [each.error for each in self.program_events if each.type == "exit"]
        return Difference(kind, expected=how_often, actual=str(self.exit_codes[-1]), error="".join(errors[-1:]))

    def step_end(self, phase: int) -> StateAfterStep:
        """Return the state after a step."""
        left = (len(self.steps) or len(self.phases) - 1) - phase
        refused, errors = self.refused.get(phase, ()), self.errors.get(phase, ())
        return StateAfterStep(phase, left, self.phases[phase], refused, errors, self.has_simulated_exec)


class Baseline:
    """The usual result of the undisturbed runs of a scenario, to compare disturbed runs with.

    What most runs have in common is usual. What differs from run to run, such as generated values, is ignored.
    """

    def __init__(
        self, runs: Sequence[RunOutcome], exemptions: Exemptions | None = None, *, is_complete: bool = False
    ) -> None:
        """`is_complete`: where the runs disagree about the number of objects, expect all that any run has created.

        Otherwise, such objects are ignored.
        """
        self.exemptions = exemptions or Exemptions()
        self._is_complete, self._phases = is_complete, max(len(run.phases) for run in runs)
        self.names = NamePatterns(
            [[*_object_names_in_run(run)] for run in runs], [[*chain(*run.phases)] for run in runs]
        )
        self.readiness = frozenset(values_in_most_runs([run.readiness for run in runs]))
        self.scripts = frozenset(values_in_most_runs([run.ended for run in runs]))
        """The numbers of the programs that end by themselves."""
        self.endless_changes = values_in_most_runs(
            [[each.object for each in write_loop_differences(run, self.names)] for run in runs]
        )
        """The objects whose changes never end, even without a disturbance."""
        self._exits = _median([len(run.exit_codes) for run in runs])
        self._trace_places = {each.place for run in runs for each in run.stack_traces}
        self.is_probe_passing = not any(run.failed_probe for run in runs)
        """Whether the liveness probes of the programs have succeeded in all runs."""
        self.longest_pause_s = sorted(run.longest_pause_s for run in runs)[len(runs) // 2]
        """The longest pause that the programs usually make before they go on with a step."""
        self._is_deletion_stuck = values_in_most_runs([[_is_deletion_stuck(run)] for run in runs]) == [True]
        recreated = [count_recreations(run.changes, self.names) for run in runs]
        objects = {each for run in recreated for each in run}
        self._recreated = Counter({each: _median([run[each] for run in recreated]) for each in objects})
        created = [count_creations(run.changes, self.names) for run in runs]
        self._created = {each: most_common([run[each] for run in created]) for each in {*chain(*created)}}
        self.creations = max(run.total() for run in created)
        """The greatest number of objects that one of the runs has created."""
        self.phases: list[dict[ObjectId, Sequence[Fields]]] = []
        self._masked: set[tuple[int, ObjectId, str]] = set()
        self._uncounted: set[tuple[int, ObjectId]] = set()
        self._only_counted: set[tuple[int, ObjectId]] = set()
        self._base = base_state((each for run in runs for phase in run.phases for each in phase), self.names)
        """An object of the base state that a run has not changed is not missing: it is as it was."""
        for phase in range(self._phases):
            ends = [comparable_state(run.phases[phase], self.names) for run in runs if len(run.phases) > phase]
            self.phases.append({})
            for each in dict.fromkeys(each for end in ends for each in end):
                self._learn_usual_objects(phase, each, [end.get(each, self._base.get(each, ())) for end in ends])

    def _learn_usual_objects(self, phase: int, each: ObjectId, ends: Sequence[Sequence[Fields]]) -> None:
        """Learn the usual number of objects with the same pattern of their names, and their usual fields."""
        counts = [len(alike) for alike in ends]
        count = most_common(counts)
        if count is None and self._is_complete:
            count = min(counts) if phase == self._phases - 1 else max(counts)
            self._only_counted.add((phase, each))
        if count is None:
            self._uncounted.add((phase, each))
            return
        ends = [alike for alike in ends if len(alike) == count]
        if not count:
            return
        paths = {path for alike in ends for one in alike for path in one}
        values = {
            path: [frozenset(Counter(one.get(path) for one in alike).items()) for alike in ends] for path in paths
        }
        common = {path: most_common(found) for path, found in values.items()}
        unusual = [{path for path in paths if values[path][number] != common[path]} for number in range(len(ends))]
        best = min(range(len(ends)), key=lambda number: len(unusual[number]))
        self.phases[phase][each] = ends[best]
        self._masked |= {(phase, each, path) for path in unusual[best]}

    def without_secret_fields(self) -> "Baseline":
        """Return a baseline that leaves out the fields with values of Secrets: other processes hide them otherwise."""
        other = copy(self)
        other._masked = self._masked | {
            (phase, each, path)
            for phase, objects in enumerate(self.phases)
            for each, alike in objects.items()
            for one in alike
            for path, value in one.items()
            if "hidden: " in value
        }
        return other

    def update_expected_values(self, run: RunOutcome) -> None:
        """Expect the values of a run that has the usual objects."""
        for expected, documents in zip(self.phases, run.phases, strict=True):
            expected.update(
                {each: alike for each, alike in comparable_state(documents, self.names).items() if each in expected}
            )

    def differences(self, run: RunOutcome) -> list[Difference]:
        """Return how a run differs from the undisturbed ones, the most important differences first."""
        lines = run.failure.splitlines()  # The lines in between have values and frames.
        found = (
            [Difference(DifferenceKind.FAILED, actual=run.failure, error=f"{lines[0]} {lines[-1]}")] if lines else []
        )
        for phase, documents in enumerate(run.phases):
            found += run.judged[phase] if phase in run.judged else self.differences_after_step(phase, documents)
        if self._is_deletion_stuck:  # It does not end either if a disturbance begins it.
            found = [difference for difference in found if difference.kind != DifferenceKind.STUCK]
        extra = () if run.judged else count_recreations(run.changes, self.names) - self._recreated
        found += [Difference(DifferenceKind.RECREATED, object=each) for each in extra]
        found += [*lost_addresses(found, run.phases, run.changes, self.names)]
        found = [each for each in found if not self.exemptions.is_ignored(each)]
        if run.is_inactive and any(map(is_harmful, found)):  # This explains them, and must not hide among other causes.
            error = last_error(run.error_log)
            phase = min(each.phase for each in found if is_harmful(each))
            found.append(Difference(DifferenceKind.INACTIVE, phase, actual=error and f": {error}", error=error))
        # A forbidden request would count as the cause of all harm, so an accepted one must not hide that.
        is_hidden = self.exemptions.is_exempt if any(map(is_harmful, found)) else self.exemptions.is_ignored
        found += [each for each in run.forbidden if not is_hidden(each)]
        if endless := [
            each for each in write_loop_differences(run, self.names) if each.object not in self.endless_changes
        ]:
            # The other differences depend on the moment at which the run was ended.
            return [*(each for each in found if each.kind == DifferenceKind.REVIVED), *endless]
        # A script can only react to a refused request by an exit code, once for each.
        if len(run.exit_codes) > self._exits + _EXITS + run.hits:
            found.append(run.crash_difference(DifferenceKind.CRASHED))
        found = found + self._extra_creations(run, found) if found and not run.judged else found
        return self._with_failures_of_program(run, found)

    def _with_failures_of_program(self, run: RunOutcome, found: Sequence[Difference]) -> list[Difference]:
        """Give each crash its place. If the objects show no harm, add a new crash, or what other checks find."""
        traces = [each for each in run.stack_traces if each.place not in self._trace_places]
        mistakes = [each for each in traces if each.is_mistake]
        crashes = [*mistakes, *(each for each in reversed(traces) if each.is_panic or run.exit_codes)]
        if crash := next(iter(crashes), None):
            found = [
                replace(each, path=crash.place, actual=crash.message) if each.kind == DifferenceKind.PANICKED else each
                for each in found
            ]
        if any(map(is_harmful, found)):
            return [*found]
        # No program expects that a command prints nothing, or that the Secret of a generated spec lacks its keys.
        mistakes = [each for each in mistakes if not (run.spec_changes and each.message.startswith("KeyError"))]
        if mistakes and not run.has_simulated_exec:
            message, place, _ = mistakes[0]
            return [Difference(SURVIVED_PANIC, path=place, actual=message, error=message), *found]
        return [*(each for each in run.checked if not self.exemptions.is_ignored(each)), *found]

    def _extra_creations(self, run: RunOutcome, found: Sequence[Difference]) -> list[Difference]:
        """Return of which objects more than usual were created. Some may be deleted at the end."""
        # How many templates a Deployment has on the way to its last one depends on the timing of writes.
        hashes = {"", *self.names.template_hashes}
        new = (each for each in run.changes if each.is_new and each.value)
        created = [each for each in new if template_hash_of(msgspec.json.decode(each.value)) in hashes]
        counted = {each.object for each in found if each.kind != DifferenceKind.CHANGED}
        return [
            Difference(
                DifferenceKind.CREATED,
                min(one.phase for one in found),
                each,
                expected=str(usual_count),
                actual=str(count),
            )
            for each, count in count_creations(created, self.names).items()
            if each not in counted and (usual_count := self._created.get(each)) and count > usual_count
            if not self.exemptions.is_ignored(Difference(DifferenceKind.CREATED, object=each))
        ]

    def differences_after_step(self, phase: int, documents: Sequence[Document]) -> list[Difference]:
        """Return how the objects at the end of a step differ from those of the undisturbed runs."""
        if phase >= len(self.phases):  # The undisturbed runs have ended before this step.
            return []
        expected, actual = self.phases[phase], comparable_state(documents, self.names)
        is_last, base = phase == len(self.phases) - 1, {**self._base, **base_state(documents, self.names)}
        if is_last and self._is_deletion_stuck:  # What exists then is no state that other runs should reach.
            return []
        found = []
        for each in [*expected, *(each for each in actual if each not in expected)]:
            if (phase, each) in self._uncounted:
                continue
            wanted = [self._compared_fields(phase, each, one) for one in expected.get(each, base.get(each, ()))]
            seen = [self._compared_fields(phase, each, one) for one in actual.get(each, base.get(each, ()))]
            if len(wanted) != len(seen):
                additional = DifferenceKind.LEFT if is_last else DifferenceKind.EXTRA
                kind = DifferenceKind.MISSING if len(seen) < len(wanted) else additional
                found.append(Difference(kind, phase, each, expected=str(len(wanted)), actual=str(len(seen))))
                continue
            for one in [one for one in wanted if one in seen]:
                if one in seen:
                    wanted.remove(one)
                    seen.remove(one)
            for before, after in zip(wanted, seen, strict=True):
                changed = [
                    Difference(DifferenceKind.CHANGED, phase, each, path, before.get(path, ""), after.get(path, ""))
                    for path in dict.fromkeys([*before, *after])
                    if before.get(path) != after.get(path)
                ]
                changed = [
                    one for one in without_status_of_readier_object(changed) if not self.exemptions.is_ignored(one)
                ]
                if each not in actual and any(map(is_harmful, changed)):
                    found.append(
                        Difference(DifferenceKind.MISSING, phase, each, expected="changed", actual="unchanged")
                    )
                found += changed
        return with_exchanged_addresses_as_remarks([each for each in found if not self.exemptions.is_ignored(each)])

    def _compared_fields(self, phase: int, each: ObjectId, one: Fields) -> Fields:
        if (phase, each) in self._only_counted:
            return {}
        return {path: value for path, value in one.items() if (phase, each, path) not in self._masked}


def _is_deletion_stuck(run: RunOutcome) -> bool:
    """Whether an object that the scenario has applied is still being deleted at the end of a run."""
    return any(
        "deletionTimestamp" in each["metadata"] and not each.get("isDeleted") and _is_applied(each)
        for documents in (run.phases[len(run.steps) :] if run.steps else ())
        for each in documents
    )


def _is_applied(document: Document) -> bool:
    return "kubectl.kubernetes.io/last-applied-configuration" in (document["metadata"].get("annotations") or ())


def _median(counts: Sequence[int]) -> int:
    return sorted(counts)[len(counts) // 2]


def _object_names_in_run(run: RunOutcome) -> Iterator[str]:
    yield from (document["metadata"]["name"] for phase in run.phases for document in phase)
    yield from (change.key.rpartition("/")[2] for change in run.changes)
    yield from (request.name for request in (*run.start_requests, *run.requests))


def count_creations(changes: Sequence[StoreChange], names: NamePatterns) -> Counter[ObjectId]:
    """Count how many objects were created, also those that were deleted later."""
    return Counter(object_id(msgspec.json.decode(each.value), names) for each in changes if each.is_new and each.value)


def count_recreations(changes: Sequence[StoreChange], names: NamePatterns) -> Counter[ObjectId]:
    """Count how often objects with data or addresses were deleted and created again.

    Objects of deleted owners do not count: a program whose cache is late creates them, and the garbage collector
    deletes them. The same holds for the objects that belong to those.
    """
    uids: dict[str, str] = {}
    deleted: set[str] = set()
    deleted_uids: set[str] = set()
    found: Counter[ObjectId] = Counter()
    for change in changes:
        if not change.value:
            deleted.add(change.key)
            deleted_uids.add(uids.get(change.key, ""))
        elif change.is_new:
            document: Document = msgspec.json.decode(change.value)
            uids[change.key] = document["metadata"].get("uid", "")
            owners = {owner.get("uid") for owner in document["metadata"].get("ownerReferences", ())}
            is_garbage = bool(owners) and owners <= deleted_uids
            if is_garbage:
                deleted_uids.add(uids[change.key])
            if change.key in deleted and document.get("kind") in _KEPT_KINDS and not is_garbage:
                found[object_id(document, names)] += 1
    return found


def write_loop_differences(run: RunOutcome, names: NamePatterns) -> list[Difference]:
    """Return the objects whose writes did not end."""
    return find_write_loops(run.unsettled_changes, run.writers, names, max(len(run.phases) - 1, 0))
