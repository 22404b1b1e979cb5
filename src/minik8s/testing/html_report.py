"""Writes one HTML file that shows what happened in a cluster, for failed tests, sweeps and `scripts/demo`."""

import re
from pathlib import Path

from minik8s.cluster.directory.cluster import Cluster
from minik8s.tools.timeline.collect import collect_timeline
from minik8s.tools.timeline.document import Timeline, encode
from minik8s.tools.ui.render import render_page

_NAME_CHARACTERS_MAX = 150


def write_report(
    file: Path,
    cluster: Cluster,
    directory: Path,
    *,
    title: str,
    summary: str = "",
    since_s: float = 0.0,
    shows_copied: bool = False,
) -> None:
    """Write the page of a cluster that runs in `directory`: what happened since a time of this machine. Raises OSError,
    ClusterError."""
    timeline = collect_timeline(
        cluster, directory, title=title, summary=summary, since_ms=since_s * 1000, shows_copied=shows_copied
    )
    write_page(file, timeline)


def write_page(file: Path, timeline: Timeline) -> None:
    """Write the page of a timeline. Raises OSError."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(render_page(encode(timeline)))


def file_name(test: str) -> str:
    """Return the name of the file for a test, from the name that pytest gives it."""
    return f"{re.sub(r'[^a-zA-Z0-9_.-]+', '-', test).strip('-')[-_NAME_CHARACTERS_MAX:]}.html"
