"""What `minik8s restore` checks before it writes data, and what it tells afterwards."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from minik8s.cli.restore import command
from minik8s.cluster import launch
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.record import PublishedPort
from tests.cluster.backups.saved_clusters import saved


@pytest.mark.parametrize("name", ["My_Prod", "a/b", "..", ""])
def test_invalid_cluster_name_is_rejected_before_the_backup_is_read(name: str, tmp_path: Path) -> None:
    file, clusters = tmp_path / "a.backup", tmp_path / "clusters"
    file.write_text("not a backup")
    done = CliRunner().invoke(command, [str(file), "--name", name, "--data-dir", str(clusters)])
    assert done.exit_code == 1
    assert f"cluster name {name!r}: use up to 40 lower-case letters" in done.output
    assert not clusters.exists()


@pytest.mark.parametrize(("flags", "is_told"), [([], True), (["--name", "default"], False)])
def test_default_name_is_kept_and_the_saved_one_is_told(
    flags: list[str], is_told: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "a.backup"
    saved(tmp_path, file, kept=3)
    started = SimpleNamespace(cluster=SimpleNamespace(engine="fake"))
    monkeypatch.setattr(launch, "start_cluster", lambda *arguments, **options: (started, None))
    done = CliRunner().invoke(command, [str(file), "--data-dir", str(tmp_path / "clusters"), *flags])
    assert done.exit_code == 0, done.output
    assert (tmp_path / "clusters/default/cluster.json").exists()
    assert ("restore it with --name a" in done.output) == is_told
    assert (f"minik8s down --name default --data-dir {tmp_path}/clusters --delete" in done.output) == is_told


def test_publish_sets_the_ports_of_a_new_cluster_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    saved(tmp_path, tmp_path / "a.backup", published_ports=[PublishedPort("127.0.0.1", 8080, 80)])
    started = SimpleNamespace(cluster=SimpleNamespace(engine="fake"))
    monkeypatch.setattr(launch, "start_cluster", lambda *arguments, **options: (started, None))
    arguments = [str(tmp_path / "a.backup"), "--data-dir", str(tmp_path / "clusters"), "--publish", ""]
    done = CliRunner().invoke(command, arguments)
    assert done.exit_code == 0, done.output
    restored = load_cluster(tmp_path / "clusters/default")
    assert restored and restored.published_ports == []
    assert "--store-only keeps the cluster's ports" in CliRunner().invoke(command, [*arguments, "--store-only"]).output
