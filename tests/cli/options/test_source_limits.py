"""The flag `--source-limit`."""

import re
from dataclasses import fields

import click
import pytest
from click.testing import CliRunner

from minik8s.cli.options.source_limits import parse_source_limits, source_limit
from minik8s.tools.cluster_copy.sources.limits import SourceLimits


@click.command()
@source_limit
def command(source_limits: dict[str, str]) -> None:
    click.echo(parse_source_limits(source_limits))


def test_values_have_units() -> None:
    result = CliRunner().invoke(command, ["--source-limit=size=3Gi", "--source-limit=request-timeout=2m"])
    assert result.output.strip() == str(SourceLimits(size_bytes_max=3 * 1024**3, request_timeout_s=120.0))


def test_help_names_the_default_of_every_limit() -> None:
    settings = dict(re.findall(r"([\w-]+)=(\w+)", getattr(command.params[0], "help", "")))
    assert len(settings) == len(fields(SourceLimits))
    assert parse_source_limits(settings) == SourceLimits()


@pytest.mark.parametrize("setting", ["size", "sizes=1", "size=big", "objects=0", "requests-per-second=nan"])
def test_invalid_setting_is_refused(setting: str) -> None:
    result = CliRunner().invoke(command, [f"--source-limit={setting}"])
    assert (result.exit_code, "Invalid value for '--source-limit'" in result.output) == (2, True)
