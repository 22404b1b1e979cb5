"""`minik8s store member`: which store a command changes."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.store_member import command


@pytest.mark.parametrize("flag", [["--learner"], ["--endpoints", "http://127.0.0.1:1"]])
def test_member_add_with_learner_or_endpoints_flag_requires_name_and_peer_url(flag: list[str]) -> None:
    done = CliRunner().invoke(command, ["add", *flag])
    assert done.exit_code == 2
    assert f"{flag[0]} needs the NAME and PEER_URL of the new member" in done.output


@pytest.mark.parametrize("arguments", [["add", "s4", "https://127.0.0.1:2680"], ["list"]], ids=["add", "list"])
def test_a_missing_certificate_file_is_named(arguments: list[str], tmp_path: Path) -> None:
    missing = tmp_path / "client.crt"
    files = [f"--cert={missing}", f"--key={tmp_path / 'client.key'}", f"--cacert={tmp_path / 'ca.crt'}"]
    done = CliRunner().invoke(command, [*arguments, *files])
    assert (done.exit_code, done.output) == (1, f"Error: {missing}: No such file or directory\n")
