"""The HTML pages of `minik8s sweep --report`: one for each finding, which shows the run that the disturbance broke."""

import shlex
import threading
import time
from collections.abc import Sequence
from pathlib import Path

import msgspec

from minik8s.cluster.faults import fault_log
from minik8s.cluster.records.cluster import ClusterError
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.sweep.reports.page_timeline import with_program
from minik8s.sweep.verdict.findings import Finding, text
from minik8s.testing.fault_injection import FaultInjection
from minik8s.testing.html_report import write_page
from minik8s.timeline.collect import collect
from minik8s.timeline.document import Timeline, encode
from minik8s.timeline.faults import cluster_time_ms

_LOG_LINES = 40


class SweepPages:
    """Keeps what happened in runs that ended differently, and writes the pages of those that are findings."""

    def __init__(self, file: Path) -> None:
        """The first page is `file`; the second one has the number 2 in its name, and so on."""
        self._file = file
        self._runs: dict[Disturbance | None, tuple[bytes, list[str]]] = {}
        self._lock = threading.Lock()

    def add(
        self, cluster: FaultInjection, disturbance: Disturbance | None, outcome: RunOutcome, lasted_s: float
    ) -> None:
        """Keep what has happened in a cluster during a run. Runs in other clusters may end at the same time."""
        try:
            timeline = collect(cluster.record, cluster.directory, since_ms=(time.time() - lasted_s) * 1000)
            faults = fault_log.read(cluster.directory)
        except (ClusterError, OSError):
            return  # The finding does not depend on its page.
        events = [
            each._replace(at_s=cluster_time_ms(each.at_s * 1000, faults) / 1000) for each in outcome.program_events
        ]
        run = encode(with_program(timeline, disturbance, events))
        with self._lock:
            self._runs[disturbance] = run, outcome.log[-_LOG_LINES:]

    def write(self, findings: Sequence[Finding], command: Sequence[str]) -> list[Path]:
        """Write the pages, and return their paths. Raises OSError."""
        written = []
        for number, found in enumerate(findings, 1):
            if kept := self._runs.get(found.disturbance):
                run, log = kept
                timeline = msgspec.json.decode(run, type=Timeline)
                summary = "\n".join([text(found, number, command), *_log_section(log)])
                file = self._file if number == 1 else self._file.with_stem(f"{self._file.stem}-{number}")
                write_page(file, msgspec.structs.replace(timeline, title=_title(command), summary=summary))
                written.append(file)
        return written


def _title(command: Sequence[str]) -> str:
    """Return what ran. The whole command line is at the end of the text."""
    program = command[command.index("--") + 1 :] if "--" in command else []
    return f"minik8s sweep: {shlex.join(program)}" if program else "minik8s sweep"


def _log_section(log: Sequence[str]) -> list[str]:
    return ["   The last lines that the program printed:", *(f"     {line}" for line in log)] if log else []
