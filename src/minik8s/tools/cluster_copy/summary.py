"""Describes a copy for its user: what was copied, invented, changed and left out, and what was broken. Pure."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter

from minik8s.kit.data.terminal_text import to_printable_line
from minik8s.tools.cluster_copy.copy_plan import OWN_OBJECT, CopyNote, CopyPlan

_EXAMPLES = 2
_GROUPS_MAX = 12
_KINDS_MAX = 3  # If more kinds have the same reason, they share a line.


def summary_lines(plan: CopyPlan, differences: Sequence[CopyNote]) -> Iterator[str]:
    """Yield the lines that `minik8s up --from` prints. `differences` are those of the copy at rest."""
    source = plan.source
    yield _headline(plan)
    if not differences:
        yield "The copy is at rest. Its controllers have changed no node, no pod and no budget."
    yield from source.notes
    if plan.missing_kinds:
        kinds = _join([kind.name for kind in plan.missing_kinds])
        yield f"The source does not say which objects of these kinds exist: {kinds}."
    for kind, reason in source.unreadable_kinds.items():
        yield f"{kind} could not be read: {reason}."
    if plan.node_autoscaler:
        yield f"The source has {plan.node_autoscaler}, which adds nodes. The copy does not."
    if plan.operator_pods:
        yield f"Operators control {_count(len(plan.operator_pods), 'pod')}, which the copy does not replace."
    yield from _section("Different from the source", differences)
    yield from _section("Already broken in the source", plan.already_broken)
    yield from _section("Invented", plan.invented)
    yield from _section("Changed", plan.changed)
    yield from _section("Left out", [note for note in plan.left_out if note.reason != OWN_OBJECT])
    yield from _section("Skipped", [CopyNote("file", "", skipped.place, skipped.reason) for skipped in source.skipped])


def _headline(plan: CopyPlan) -> str:
    source = plan.source
    nodes = _count(len(plan.of_kind("Node")), "node")
    pods = _count(len(plan.of_kind("Pod")), "pod")
    facts = []
    if source.kubernetes_version:
        facts.append(f"Kubernetes {source.kubernetes_version}")
    if source.taken_at:
        facts.append(f"{source.taken_at:%Y-%m-%d %H:%M} UTC")
    details = f" ({_join(facts)})" if facts else ""
    return f"Copied {nodes} and {pods} from {source.description}{details}."


def grouped_lines(notes: Sequence[CopyNote]) -> list[str]:
    """Return a line for the objects that have the same reason. The largest groups come first."""
    groups: list[list[CopyNote]] = []
    for with_reason in _grouped(notes, attrgetter("reason")):
        by_kind = _grouped(with_reason, attrgetter("kind"))
        groups += [with_reason] if len(by_kind) > _KINDS_MAX else by_kind
    return [_group_line(group) for group in sorted(groups, key=len, reverse=True)]


def _grouped(notes: Sequence[CopyNote], key: Callable[[CopyNote], object]) -> list[list[CopyNote]]:
    groups: defaultdict[object, list[CopyNote]] = defaultdict(list)
    for note in notes:
        groups[key(note)].append(note)
    return list(groups.values())


def _section(title: str, notes: Sequence[CopyNote]) -> Iterator[str]:
    lines = grouped_lines(notes)
    if not lines:
        return
    yield ""
    yield f"{title}:"
    for line in lines[:_GROUPS_MAX]:
        yield f"  {line}"
    if len(lines) > _GROUPS_MAX:
        yield f"  There are {len(lines) - _GROUPS_MAX} further reasons."


def _group_line(notes: list[CopyNote]) -> str:
    """Return a line such as `3 Pods (default/a, default/b, …): REASON`. All notes have the same reason."""
    first = notes[0]
    if len(notes) == 1:
        return to_printable_line(f"{first.kind} {first.qualified_name}: {first.reason}")

    if all(note.kind == first.kind for note in notes):
        subject = _count(len(notes), first.kind)
        names = [note.qualified_name for note in notes]
    else:
        subject = _count(len(notes), "object")
        names = [f"{note.kind} {note.qualified_name}" for note in notes]
    examples = _join(names[:_EXAMPLES])
    if len(names) > _EXAMPLES:
        examples += ", …"
    return to_printable_line(f"{subject} ({examples}): {first.reason}")


def _join(words: Sequence[str]) -> str:
    return ", ".join(words)


def _count(number: int, noun: str) -> str:
    """Return a number with its noun, such as `1 pod`, `2 NetworkPolicies` or `2 Ingresses`."""
    if number == 1 or noun == "Endpoints":
        return f"{number} {noun}"
    if noun.endswith("cy"):
        return f"{number} {noun[:-1]}ies"
    return f"{number} {noun}{'es' if noun.endswith('s') else 's'}"
