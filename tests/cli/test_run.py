"""`minik8s run` refuses bad input before it starts anything. Programs run in tests/e2e."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.cli.run import command
from minik8s.cluster.directory import enclosing_cluster
from minik8s.cluster.inside.published_ports import ProgramPort


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ([], "Missing argument"),
        (["--publish=0", "true"], "a port is a number from 1 to 65535"),
        (["--publish=80:http", "true"], "a port is a number from 1 to 65535"),
        (["--publish=localhost:80:80", "true"], "is not [[IP:]MACHINE_PORT:]PORT"),
        (["--publish=::1:80:80", "true"], "too many parts"),
        (["--namespace=a\nnameserver 10.0.0.1", "true"], "a namespace has up to 63"),
        (["--name=nobody", "true"], "cluster nobody does not exist"),
    ],
)
def test_bad_input_gets_a_specific_message(tmp_path: Path, arguments: list[str], message: str) -> None:
    result = CliRunner().invoke(command, [f"--data-dir={tmp_path}", *arguments])
    assert result.exit_code in (1, 2)
    assert message in result.output


@pytest.mark.parametrize(
    ("text", "expected"),
    [("5678", ("127.0.0.1", 5678, 5678)), ("8080:80", ("127.0.0.1", 8080, 80)), ("0.0.0.0:1:2", ("0.0.0.0", 1, 2))],
)
def test_a_published_port_is_on_loopback_unless_it_names_an_address(text: str, expected: tuple[str, int, int]) -> None:
    assert ProgramPort.parse(text) == expected


@pytest.mark.parametrize(("text", "expected"), [("5678", True), ("8080:80", False), ("0.0.0.0:80:80", False)])
def test_only_the_same_port_on_loopback_needs_no_relay_in_the_machines_network(text: str, expected: bool) -> None:
    assert ProgramPort.parse(text).is_unchanged == expected


@pytest.fixture
def _within_run(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv(enclosing_cluster.VARIABLE, enclosing_cluster.variable_value(tmp_path / "shop"))


@pytest.mark.usefixtures("_within_run")
@pytest.mark.parametrize("words", [["down"], ["upgrade"], ["image", "list"], ["status", "--name=other"]])
def test_program_is_refused_what_needs_the_machine(tmp_path: Path, words: list[str]) -> None:
    result = CliRunner().invoke(main, [*words, f"--data-dir={tmp_path}"])
    assert result.exit_code == 1
    assert "does not work within `minik8s run`" in result.output
    assert "cluster shop" in result.output


@pytest.mark.usefixtures("_within_run")
def test_program_gets_the_help_of_every_command() -> None:
    assert CliRunner().invoke(main, ["down", "--help"]).exit_code == 0


def test_variable_means_nothing_in_another_network(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(enclosing_cluster.VARIABLE, "1:/shop")
    assert enclosing_cluster.enclosing_directory() is None
