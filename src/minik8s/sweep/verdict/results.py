"""The result of a sweep: its findings, and what it could not try. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.verdict.findings import Finding
from minik8s.sweep.verdict.findings import as_json as finding_as_json

_NOT_TRIED_MAX = 12


class NotTried(NamedTuple):
    """A part of a sweep that failed, also when it was repeated in new clusters."""

    name: str  # the ID of the disturbance, or what else could not be tried
    reason: str


@dataclass
class SweepResult:
    """The findings of a sweep, with its duration, its number of disturbances, and what it could not find out."""

    findings: list[Finding] = field(default_factory=list)
    disturbances: int = 0
    """The number of disturbances that took effect."""
    unconfirmed: list[Disturbance] = field(default_factory=list)
    """Disturbances after which one run ended differently, but not its repetitions."""
    planned: int = 0
    tried: int = 0
    """The number of disturbances that were planned and tried. Some of them may not have taken effect."""
    not_tried: list[NotTried] = field(default_factory=list)
    judged: set[Disturbance] = field(default_factory=set)
    """The disturbances of which the sweep has found out whether they are a finding."""
    is_interrupted: bool = False
    """Whether the user has interrupted the sweep, so that findings may be missing."""
    error: str = ""
    """The unexpected error that has ended the sweep early, so that findings may be missing."""
    lasted_s: float = 0.0

    @property
    def has_ended_early(self) -> bool:
        """Whether the user or an error has ended the sweep."""
        return self.is_interrupted or bool(self.error)

    @property
    def is_complete(self) -> bool:
        """Whether the sweep has tried everything that it had planned."""
        return not (self.has_ended_early or self.not_tried)


def reason(error: BaseException) -> str:
    """Return an error as the reason why something was not tried."""
    return f"{type(error).__name__}: {error}" if str(error) else type(error).__name__


def summary(result: SweepResult) -> list[str]:
    """Return the last lines of a report: the number of findings, and what was not tried."""
    count = len(result.findings)
    findings = f"{count or 'no'} finding{'' if count == 1 else 's'}"
    lines = [f"{result.disturbances} disturbances in {result.lasted_s:.0f} s: {findings}"]
    if result.has_ended_early:
        cause = "interrupted" if result.is_interrupted else f"ended early by an error ({result.error})"
        lines.append(f"{cause}: {result.tried} of {result.planned} disturbances were tried")
    if result.unconfirmed:
        effect = (
            "an effect, which is not confirmed"
            if result.has_ended_early
            else "an effect once, but not when they were repeated"
        )
        lines.append(f"{len(result.unconfirmed)} more had {effect}")
    if result.not_tried:
        lines.append("not tried, because the test clusters failed repeatedly:")
        lines += [f"  {each.name}: {each.reason}" for each in result.not_tried[:_NOT_TRIED_MAX]]
        if (more := len(result.not_tried) - _NOT_TRIED_MAX) > 0:
            lines.append(f"  and {more} more")
    return lines


def as_json(result: SweepResult, command: Sequence[str]) -> dict[str, object]:
    """Return the result as a document for `--json`. `command` is the command line of the sweep."""
    return {
        "disturbances": result.disturbances,
        "interrupted": result.is_interrupted,
        "error": result.error,
        "not_tried": [each._asdict() for each in result.not_tried],
        "seconds": round(result.lasted_s, 1),
        "findings": [finding_as_json(each, command) for each in result.findings],
    }
