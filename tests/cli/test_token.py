"""Where `minik8s token` accepts the flags that select a cluster."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.token import command


@pytest.mark.parametrize("is_before", [True, False], ids=["before the subcommand", "after it"])
def test_cluster_name_flag_works_before_or_after_the_subcommand(tmp_path: Path, is_before: bool) -> None:
    flags = ["--name", "ghost", "--data-dir", str(tmp_path)]
    shown = CliRunner().invoke(command, [*flags, "list"] if is_before else ["list", *flags])
    assert f"cluster ghost does not exist in {tmp_path}" in shown.output
