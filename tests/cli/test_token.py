"""Where `minik8s token` accepts the flags that select a cluster."""

from pathlib import Path

from click.testing import CliRunner

from minik8s.cli.token import command


def test_subcommand_takes_the_flags_that_select_a_cluster(tmp_path: Path) -> None:
    flags = ["--name", "ghost", "--data-dir", str(tmp_path)]
    shown = CliRunner().invoke(command, ["list", *flags])
    assert f"cluster ghost does not exist in {tmp_path}" in shown.output
