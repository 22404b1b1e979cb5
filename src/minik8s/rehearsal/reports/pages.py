"""The HTML pages of `minik8s rehearse --report`: one for each finding, with the zones, nodes and pods as they move."""

import shlex
from collections.abc import Callable
from pathlib import Path

import msgspec

from minik8s.cluster.directory.cluster import ClusterError
from minik8s.harness.pages import numbered_page, write_finding_page
from minik8s.rehearsal.reports.environment_redaction import hide_environment
from minik8s.rehearsal.reports.text import RepeatCommand, format_finding
from minik8s.rehearsal.verdict.findings import RehearsalResult
from minik8s.rehearsal.verdict.problems import Problem
from minik8s.testing.cluster_handle import ClusterHandle
from minik8s.timeline.collect import collect_timeline
from minik8s.timeline.document import InitialPageFocus, Timeline, encode

_PAGES_OF_A_COPY = 20


def record_timeline(fork: ClusterHandle, *, is_copy: bool = False) -> bytes:
    """Return what has happened in a fork; nothing if that cannot be read, as no finding depends on its page."""
    try:
        timeline = encode(collect_timeline(fork.record, fork.directory))
    except (ClusterError, OSError):
        return b""
    return msgspec.json.encode(hide_environment(msgspec.json.decode(timeline))) if is_copy else timeline


def write_pages(file: Path, result: RehearsalResult, command: RepeatCommand, hide: Callable[[str], str]) -> list[Path]:
    """Write the pages, and return their paths. `hide` removes the values of Secrets from a text. Raises OSError."""
    written = []
    for number, found in enumerate(result.findings[: _PAGES_OF_A_COPY if result.copy else None], 1):
        if found.outcome.timeline:
            timeline = _focus_on(found.problem, msgspec.json.decode(found.outcome.timeline, type=Timeline))
            title, summary = shlex.join(command(found.outcome.event)[:5]), format_finding(found, number, command)
            written.append(numbered_page(file, number))
            write_finding_page(written[-1], timeline, hide(title), hide(summary))
    return written


def _focus_on(problem: Problem, timeline: Timeline) -> Timeline:
    """Return the timeline so that its page opens at the moment of the problem, and begins with the event."""
    steps = [each.at_ms for each in timeline.marks if each.type == "fault"]
    focus = InitialPageFocus(at_ms=min(problem.at_s * 1000, timeline.end_ms))
    return msgspec.structs.replace(timeline, start_ms=max(timeline.start_ms, min(steps, default=0) - 1000), focus=focus)
