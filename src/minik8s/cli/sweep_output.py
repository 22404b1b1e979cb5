"""What `minik8s sweep` prints and writes at its end, all of it without the values of Secrets."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import click

from minik8s.cli.sweep_config_file import SweepConfigFile
from minik8s.sweep.observation.end_state_problems import UNFINISHED
from minik8s.sweep.observation.secret_redaction import SharedSecretRedactor
from minik8s.sweep.reports.json_document import result_as_json
from minik8s.sweep.reports.junit import render_junit
from minik8s.sweep.reports.pages import write_pages
from minik8s.sweep.reports.text import format_count, format_report
from minik8s.sweep.verdict.results import SweepResult


class SweepOutput(NamedTuple):
    """The result of a sweep, with the command line that has led to it."""

    result: SweepResult
    command: Sequence[str]
    secrets: SharedSecretRedactor

    def print_result(self, *, is_json: bool) -> None:
        """Print the result."""
        if is_json:
            document = self.secrets.redact_document(result_as_json(self.result, self.command))
            click.echo(json.dumps(document, indent=2, ensure_ascii=False))
        else:
            click.echo(self.secrets.redact_text(format_report(self.result, self.command)))

    def write_report_files(self, junit_file: Path | None, page: Path | None) -> None:
        """Write the files that are wanted. Raises OSError."""
        if junit_file:
            junit_file.parent.mkdir(parents=True, exist_ok=True)
            junit_file.write_text(render_junit(self.result, self.command, self.secrets.redact_text), encoding="utf-8")
        for path in write_pages(page, self.result, self.command, self.secrets.redact_text) if page else ():
            click.echo(f"report: {path}", err=True)

    def accept_findings(self, file: SweepConfigFile, reason: str | None) -> None:
        """Add the findings to the accepted ones in the file. Without a reason, print how to. Raises OSError."""
        names = [each.id for each in self.result.findings]
        names += [each.name for each in self.result.not_tried if each.name.partition(":")[0] in UNFINISHED]
        if reason:
            file.accepted |= dict.fromkeys(map(self.secrets.redact_id, names), reason)
            file.save(click.get_current_context())
            click.echo(f"wrote {file.path} with {format_count(len(file.accepted), 'accepted finding')}", err=True)
        elif names:
            click.echo(f"If this is as intended, --accept REASON notes it in {file.path}.", err=True)
