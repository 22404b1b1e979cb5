"""The result of a rehearsal as JUnit XML: a test case for each finding, and for each event without one. Pure."""

from collections.abc import Callable, Iterator

from minik8s.harness.junit import JUnitCase, render_test_suite
from minik8s.rehearsal.reports.text import RepeatCommand, format_finding, share_line
from minik8s.rehearsal.verdict.findings import RehearsalResult


def render_junit(result: RehearsalResult, command: RepeatCommand, hide: Callable[[str], str]) -> str:
    """Return the document. `hide` removes the values of Secrets from a text."""
    output = [result.installed, *(result.copy.summary if result.copy else ()), "Not modelled:", *result.not_modelled]
    output.append(share_line(result))
    return render_test_suite("minik8s rehearse", [*_cases(result, command)], result.lasted_s, output, hide)


def _cases(result: RehearsalResult, command: RepeatCommand) -> Iterator[JUnitCase]:
    for number, found in enumerate(result.findings, 1):
        yield JUnitCase(found.id, "failure", found.summary, format_finding(found, number, command))
        yield from (JUnitCase(each.id, "skipped", f"the change for {found.id} concerns it") for each in found.alike)
    yield from (JUnitCase(found.id, "skipped", f"it is accepted: {reason}") for found, reason in result.accepted)
    yield from (JUnitCase(each.name, "error", f"not tried: {each.reason}") for each in result.not_tried)
    yield from (JUnitCase(str(event), "skipped", "it is only tried if you name it") for event in result.omitted)
    for share in result.value_shares:
        yield from (JUnitCase(f"{share.noun}: {name}", "skipped", reason) for name, reason in share.skipped)
    if result.copy and result.copy.unread:
        yield JUnitCase("source", "error", f"not read: {', '.join(result.copy.unread)}")
    if result.is_interrupted:
        yield JUnitCase("rehearsal", "error", "interrupted")
    others = {str(each.event) for each in result.outcomes if each.problems} | {each.name for each in result.not_tried}
    yield from (JUnitCase(str(each)) for each in result.events if str(each) not in others)
