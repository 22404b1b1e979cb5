"""What `minik8s backup` refuses, and how."""

import json
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from minik8s.cli.backup import command
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.backups.saved_clusters import saved
from tests.cluster.factories import wanted
from tests.store.backups.snapshot_files import write_snapshot


def refusal(*arguments: object) -> str:
    with pytest.raises(click.ClickException) as caught:
        command.main([*map(str, arguments)], standalone_mode=False)
    return caught.value.message


def test_backup_command_errors_state_the_cause_or_remedy(tmp_path: Path) -> None:
    resolve_settings(tmp_path / "a", wanted())
    place = ("--name", "a", "--data-dir", tmp_path)
    file = tmp_path / "a.backup"
    assert refusal(file, *place) == f"cluster a is not running: start it with minik8s up --name a --data-dir {tmp_path}"
    assert refusal(file, *place, "--every", "1h") == f"--every and --keep need a directory, but {file} is not one"
    file.write_text("")
    assert "empty" in refusal(file, *place, "--passphrase-file", file)
    assert refusal(file, "--check", "--every", "1h").startswith("--check cannot be used with")
    assert refusal(file, *place, "-o", "json") == "--output json needs --check"
    assert "is not NAMESPACE/NAME" in refusal(file, *place, "--skip-claim", "data")
    (tmp_path / "key").write_bytes(b"\xff")
    assert "cannot be read as text" in refusal(file, *place, "--passphrase-file", tmp_path / "key")
    (tmp_path / "key").unlink()
    assert refusal(file, "--check") == "this is not a backup of a cluster, or its start is damaged"
    assert sorted(path.name for path in tmp_path.iterdir() if path.is_file() and path.name[0] != ".") == ["a.backup"]


def test_check_prints_the_summary_of_a_backup_or_a_snapshot_as_json(tmp_path: Path) -> None:
    files = {"backup": tmp_path / "a.backup", "snapshot": write_snapshot(tmp_path / "etcd.db", {b"key": b"value"})}
    saved(tmp_path, files["backup"], kept=1)
    for kind, file in files.items():
        summary = json.loads(CliRunner().invoke(command, ["--check", str(file), "-o", "json"]).stdout)
        assert (summary["kind"], summary["keys"], summary["size_bytes"]) == (kind, 1, file.stat().st_size)


def test_regular_backups_stay_with_the_cluster_of_the_first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def create_default_or_end(deadline: object) -> None:
        if (tmp_path / "default").exists():
            raise KeyboardInterrupt
        resolve_settings(tmp_path / "default", wanted("default"))

    resolve_settings(tmp_path / "a", wanted())
    monkeypatch.setattr("minik8s.kit.time.clock_jumps.WallClockDeadline.wait", create_default_or_end)
    done = CliRunner().invoke(command, [str(tmp_path), "--data-dir", str(tmp_path), "--every", "1h"])
    assert done.output.count("cluster a is not running") == 2
