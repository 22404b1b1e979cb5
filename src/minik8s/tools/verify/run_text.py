"""Words the verdict on a run, for `minik8s verify` and for a failed test. Pure."""

import textwrap
from collections import defaultdict
from collections.abc import Sequence

from minik8s.kit.data.terminal_text import to_printable_line
from minik8s.tools.verify.mistakes import CURES, STORE_CURE, Culprit, Mistake, MistakeKind
from minik8s.tools.verify.run_format import RecordedFault
from minik8s.tools.verify.run_report import RunReport

_EXAMPLES_MAX = 3  # of each kind of mistake
_REMARKS_MAX = 10  # of the notes, and of the reasons why a run is not judged
_FAULTS_MAX = 2
_FAULT_DELAY_S = 1.0  # A fault is recorded a moment after it strikes, and a client notices it a moment later.
_WIDTH = 110


def describe_run(report: RunReport) -> str:
    """Return the counts, each kind of mistake with examples and its cure, and the verdict in the last line."""
    lines = [
        f"calls: {report.calls} ({report.acked} acknowledged writes, {report.failed} failed, {report.unknown} of "
        f"unknown outcome); watches: {report.watches} ({report.events} events); changes by others: {report.foreign}"
    ]
    groups: dict[tuple[MistakeKind, Culprit], list[Mistake]] = defaultdict(list)
    for mistake in report.mistakes:
        groups[mistake.kind, mistake.culprit].append(mistake)
    for (kind, culprit), mistakes in groups.items():
        lines.append(f"{kind}: a mistake of the {culprit}")
        for mistake in mistakes[:_EXAMPLES_MAX]:
            lines.append(f"  {mistake.text}")
            lines += [
                f"    fault at that time: {to_printable_line(text)}" for text in faults_during(mistake, report.faults)
            ]
        if len(mistakes) > _EXAMPLES_MAX:
            lines.append(f"  and {len(mistakes) - _EXAMPLES_MAX} more")
        lines += textwrap.wrap(cure_of(mistakes[0]), _WIDTH, initial_indent="  cure: ", subsequent_indent=" " * 8)
    lines += _remarks("note", report.notes)
    lines += _remarks("not judged", report.unjudged)
    lines += _remarks("assumed", report.assumptions)
    return "\n".join([*lines, f"verdict: {verdict_of(report)}"])


def verdict_of(report: RunReport) -> str:
    culprits = sorted({mistake.culprit for mistake in report.mistakes})
    if len(culprits) > 1:
        return "the program and the store are wrong"
    if culprits:
        return f"the {culprits[0]} is wrong"
    return "cannot be judged" if report.unjudged else "no mistake found"


def cure_of(mistake: Mistake) -> str:
    return CURES[mistake.kind] if mistake.culprit == "program" else STORE_CURE


def faults_during(mistake: Mistake, faults: Sequence[RecordedFault]) -> list[str]:
    """Return the texts of the faults that lasted when a mistake happened."""
    begun = [fault for fault in faults if fault.at_s <= mistake.end_s + _FAULT_DELAY_S]
    lasting = [fault for fault in begun if fault.until_s is None or mistake.begin_s <= fault.until_s]
    # A fault that has begun after the mistake is named only if there is no other.
    earlier = [fault for fault in lasting if fault.at_s <= mistake.end_s]
    return [fault.text for fault in (earlier or lasting)[-_FAULTS_MAX:]]


def _remarks(label: str, texts: Sequence[str]) -> list[str]:
    lines = [f"{label}: {to_printable_line(text)}" for text in texts[:_REMARKS_MAX]]
    if len(texts) > _REMARKS_MAX:
        lines.append(f"  and {len(texts) - _REMARKS_MAX} more")
    return lines
