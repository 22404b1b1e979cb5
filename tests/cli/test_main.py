"""Every sub-command can be imported and explains itself."""

import re
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import click
import pytest
from click.testing import CliRunner

from minik8s.cli.main import COMMANDS, main
from minik8s.cli.options.flag_groups import CommandWithFlagGroups


@pytest.mark.parametrize("name", COMMANDS)
def test_help_shows_an_example(name: str) -> None:
    shown = CliRunner().invoke(main, [name, "--help"], prog_name="minik8s")
    assert shown.exit_code == 0, shown.output
    assert f"  minik8s {name} " in shown.output or f"minik8s {name}\n" in shown.output, shown.output


def commands(group: click.Group, *path: str) -> Iterator[tuple[str, ...]]:
    """Every command below a group, by the words that call it."""
    for name in group.list_commands(click.Context(group)):
        found = group.get_command(click.Context(group), name)
        if isinstance(found, click.Group):
            yield from commands(found, *path, name)
        elif path:
            yield *path, name


@pytest.mark.parametrize("words", list(commands(main)), ids=" ".join)
def test_subcommand_prints_help_without_a_cluster(
    words: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    shown = CliRunner().invoke(main, [*words, "--help"], prog_name="minik8s")
    assert shown.exit_code == 0, shown.output
    assert f"Usage: minik8s {' '.join(words)}" in shown.output


def test_unknown_command_is_reported() -> None:
    shown = CliRunner().invoke(main, ["nonsense"], prog_name="minik8s")
    assert shown.exit_code == 2
    assert "No such command 'nonsense'" in shown.output


@pytest.mark.parametrize("command", ["status", "down"])
def test_missing_cluster_is_reported(command: str, tmp_path: object) -> None:
    shown = CliRunner().invoke(main, [command, "--name", "ghost", "--data-dir", str(tmp_path)])
    assert shown.exit_code == 1
    assert f"cluster ghost does not exist in {tmp_path} (existing clusters: none)" in shown.output


def options(command: click.Command, path: str) -> Iterator[tuple[str, click.Option]]:
    """Every listed option of a command and of those below it."""
    yield from ((path, each) for each in command.params if isinstance(each, click.Option) and not each.hidden)
    if isinstance(command, click.Group):
        for name in command.list_commands(click.Context(command)):
            if (inner := command.get_command(click.Context(command), name)) and name != "kubectl":
                yield from options(inner, f"{path} {name}")


def test_the_help_of_every_option_is_a_sentence() -> None:
    short = [
        f"{path} {each.opts[0]}: {each.help}"
        for path, each in options(main, "minik8s")
        if len((each.help or "").split()) < 5
    ]
    assert short == [], "say what the option sets, in which unit, and what happens without it"


def test_help_of_every_option_states_its_default() -> None:
    incomplete = []
    for path, option in options(main, "minik8s"):
        _, text = option.get_help_record(click.Context(main)) or ("", "")
        if not re.search(r"default: |\brequired\b", text, re.IGNORECASE) and option.name != "version":
            incomplete.append(f"{path} {option.opts[0]}: {text}")
    assert incomplete == [], "use show_default, or end the text with [default: what happens without the option]"


def test_the_help_of_an_option_has_one_default() -> None:
    doubled = [
        f"{path} {option.opts[0]}: {text}"
        for path, option in options(main, "minik8s")
        if (text := (option.get_help_record(click.Context(main)) or ("", ""))[1]).count("default: ") > 1
    ]
    assert doubled == [], "do not write a default that click shows"


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("stauts", "status"),
        ("UP", "up"),
        ("start", "up"),
        ("stop", "down"),
        ("delete", "down --delete"),
        ("delete cluster", "down --delete"),
        ("delete pod web", "kubectl delete pod web"),
        ("get pods -A", "kubectl get pods -A"),
        ("get clusters", "clusters"),
        ("kill leader", "fault kill leader"),
        ("help stauts", "status"),
        ("up demo", "up --name demo"),
        ("down demo", "down --name demo"),
    ],
)
def test_a_mistyped_or_habitual_command_gets_a_suggestion(typed: str, meant: str) -> None:
    shown = CliRunner().invoke(main, typed.split(), prog_name="minik8s")
    assert shown.exit_code == 2
    assert f"Did you mean `minik8s {meant}`" in shown.output


def test_up_help_lists_every_flag_once_and_help_groups_contain_only_real_flags() -> None:
    up = main.get_command(click.Context(main), "up")
    assert isinstance(up, CommandWithFlagGroups)
    flags = [option.opts[0] for _, option in options(up, "up")]
    listed = re.findall(r"^  (--[\w-]+)", CliRunner().invoke(up, ["--help"]).output, re.MULTILINE)
    assert sorted(flag for flag in listed if flag != "--help") == sorted(flags)
    assert {flag for group in up.groups.values() for flag in group} <= set(flags)


def test_short_help_of_up_fits_two_screens_and_names_every_flag(monkeypatch: pytest.MonkeyPatch) -> None:
    up = main.get_command(click.Context(main), "up")
    assert up
    # click keeps the help option of the first context, which lacks -h if another test has made it without `main`.
    monkeypatch.setattr(up, "_help_option", None, raising=False)
    shown = CliRunner().invoke(main, ["up", "-h"], prog_name="minik8s", terminal_width=80).output
    assert len(shown.splitlines()) <= 48
    assert set(re.findall(r"--[\w-]+", shown)) == {"--help", *(option.opts[0] for _, option in options(up, "up"))}


def test_help_names_the_components_in_a_few_lines() -> None:
    shown = CliRunner().invoke(main, ["--help"], terminal_width=80).output
    components = shown.partition("Components, ")[2].partition("\n\n")[0]
    assert "kubelet" in components and len(components.splitlines()) <= 5


@pytest.mark.parametrize(
    ("typed", "same"),
    [
        ("version", "--version"),
        ("help", "--help"),
        ("help up", "up --help"),
        ("help store put", "store put --help"),
        ("help fault kill leader", "fault kill --help"),
        ("help kubectl get", "kubectl get --help"),
    ],
)
def test_help_and_version_are_also_commands(typed: str, same: str) -> None:
    shown = CliRunner().invoke(main, typed.split(), prog_name="minik8s")
    assert shown.exit_code == 0 and shown.output
    assert shown.output == CliRunner().invoke(main, same.split(), prog_name="minik8s").output


def test_help_shows_the_store_and_how_to_kill_its_leader() -> None:
    shown = CliRunner().invoke(main, ["--help"]).output
    assert re.search(r"^  store +Read, write and watch keys", shown, re.MULTILINE)
    assert "minik8s fault kill leader" in shown


def test_ctrl_c_ends_a_command_with_130(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Path, "glob", Mock(side_effect=KeyboardInterrupt))
    assert CliRunner().invoke(main, ["clusters"]).exit_code == 130


def test_help_of_the_store_lists_its_commands_once_and_before_its_flags() -> None:
    text = CliRunner().invoke(main, ["store", "--help"]).output
    assert text.count("Commands:") == 1 and text.index("Commands:") < text.index("Options:")
