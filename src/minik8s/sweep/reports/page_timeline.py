"""Completes the timeline of a disturbed run with what happened to the program under test. Pure."""

from collections.abc import Sequence
from fnmatch import fnmatchcase

from msgspec.structs import replace

from minik8s.harness.program import ProgramEvent
from minik8s.sweep.disturbances.catalog import describe_cause
from minik8s.sweep.disturbances.disturbance import KILLS, KINDS, Disturbance
from minik8s.sweep.observation.comparable_objects import ObjectId
from minik8s.timeline.document import InitialPageFocus, Timeline, TimelineMarker

PROGRAM = "program"
"""The component of the marks about the program under test."""
_AFTER_MS = 1000.0


def with_program_start_end_markers(
    timeline: Timeline, disturbance: Disturbance | None, events: Sequence[ProgramEvent]
) -> Timeline:
    """Return the timeline of a run with marks for the ends and starts of the program, and the disturbance once.

    The times of `events` are those of the cluster's clock.
    """
    marks = [
        TimelineMarker(at_ms=each.at_s * 1000, type=each.type, component=PROGRAM, text=each.text) for each in events
    ]
    requests = list(timeline.requests)
    hit = next((index for index, each in enumerate(requests) if each.fault), None)
    is_shown = hit is not None
    killed = next((index for index, each in enumerate(marks) if each.type == "fault"), None)
    if disturbance and disturbance.kind in KILLS and killed is not None:
        is_shown = True
        if hit is not None:
            # The response was only delayed so that the program could be killed before it.
            at_ms = max(marks[killed].at_ms, _request_effect_visible_ms(timeline, hit))
            marks[killed] = replace(marks[killed], at_ms=at_ms, object=requests[hit].object)
            marks[killed + 1 :] = [replace(each, at_ms=max(each.at_ms, at_ms)) for each in marks[killed + 1 :]]
            requests[hit] = replace(requests[hit], fault="")
    for mark in timeline.marks:
        if not disturbance or not _is_injection_mark(mark, disturbance):
            marks.append(mark)
        elif not is_shown:  # Watches are not among the requests.
            marks.append(replace(mark, text=describe_cause(disturbance).replace("`", "")))
    return replace(timeline, requests=requests, marks=sorted(marks, key=lambda mark: mark.at_ms))


def focus_on_fault(timeline: Timeline, different: ObjectId) -> Timeline:
    """Return the timeline so that its page opens at the fault, with the object that differs.

    The idle time at its end, in which the sweep has waited for the program to recover, is cut off.
    """
    faults = [
        _request_effect_visible_ms(timeline, number) for number, each in enumerate(timeline.requests) if each.fault
    ]
    faults += [each.at_ms for each in timeline.marks if each.type == "fault"]
    kind, namespace, name = different
    alike = [each for each in timeline.objects if (each.kind, each.namespace) == (kind, namespace)]
    selected = next((each.id for each in reversed(alike) if fnmatchcase(each.name, name)), None)
    routine = {each.id for each in timeline.objects if each.kind in ("Event", "Lease", "Node")}
    times = [each.at_ms for each in timeline.changes if each.object not in routine]
    times += [each.at_ms for each in timeline.marks if each.component == PROGRAM]
    end_ms = min(timeline.end_ms, max([*faults, *times], default=timeline.end_ms) + _AFTER_MS)
    return replace(
        timeline,
        end_ms=end_ms,
        changes=[each for each in timeline.changes if each.at_ms <= end_ms],
        requests=[each for each in timeline.requests if each.at_ms <= end_ms],
        marks=[
            replace(each, until_ms=each.until_ms and min(each.until_ms, end_ms))
            for each in timeline.marks
            if each.at_ms <= end_ms
        ],
        focus=InitialPageFocus(at_ms=min(faults, default=None), object=selected),
    )


def _is_injection_mark(mark: TimelineMarker, disturbance: Disturbance) -> bool:
    """Whether a mark says that the fault of the disturbance was injected."""
    if disturbance.kind not in KINDS or mark.type != "fault":
        return False
    return mark.text.partition(";")[0] == f"injected the API fault {disturbance.fault.kind}"


def _request_effect_visible_ms(timeline: Timeline, number: int) -> float:
    """Return when a request had ended and its change was visible."""
    request = timeline.requests[number]
    changed = [each.at_ms for each in timeline.changes if each.request == number]
    return max([request.at_ms + request.duration_ms, *changed])
