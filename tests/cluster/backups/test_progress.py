"""Each long step of a backup or a restore shows its bytes."""

from minik8s.cluster.backups.progress import BackupProgress


def test_progress_shows_the_current_step_and_nothing_after_its_file_is_closed(tmp_path):
    progress = BackupProgress()
    shown = [str(progress) for _ in progress.count("saving the store", [bytes(500_000)] * 2)]
    assert shown == ["saving the store: 0.5 MB", "saving the store: 1.0 MB"]
    (tmp_path / "backup").write_bytes(bytes(2_000_000))
    with (tmp_path / "backup").open("rb") as file:
        progress.follow("restoring", file)
        file.read(1_000_000)
        assert str(progress) == "restoring: 1.0 of 2.0 MB"
    assert str(progress) == ""
