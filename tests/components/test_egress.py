"""The flags of `minik8s egress`."""

from click.testing import CliRunner

from minik8s.components.egress import command
from minik8s.components.options.component import ComponentGroup


def run(*args: str):
    return CliRunner().invoke(command, ["--gate", "gate.sock", "--port", "7070", *args], obj=ComponentGroup())


def test_flags_that_clusters_may_have_recorded_are_accepted() -> None:
    assert run("--way", "pasta", "--link-cidr", "10.0.2.0/24").exit_code == 0
