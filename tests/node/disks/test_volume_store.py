"""The files of disks when something goes wrong: nothing stays that nobody needs, nothing goes that somebody does."""

import pytest

from minik8s.node.disks import disk_copies, loop_devices, volume_store
from minik8s.node.disks.volume_store import StoredVolume, VolumeStore

MIB = 1 << 20


@pytest.fixture
def shelf(tmp_path, monkeypatch):
    """With one disk, whose content is `data`, on a machine without loop devices."""
    monkeypatch.setattr(loop_devices, "find_device", lambda disk: "")
    found = VolumeStore(tmp_path, "volumes")
    found.create(StoredVolume("a", "a", MIB))
    with found.disk_path("a").open("r+b") as file:
        file.write(b"data")
    return found


def test_volume_clone_that_runs_out_of_space_leaves_no_partial_files(shelf, tmp_path, monkeypatch):
    def copy(disk, target, locks):
        target.write(b"some of it")
        raise OSError("No space left on device")

    monkeypatch.setattr(disk_copies, "copy_disk", copy)
    with pytest.raises(OSError, match="No space"):
        shelf.create(StoredVolume("b", "b", MIB), shelf.disk_path("a"))
    assert [path.name for path in (tmp_path / "volumes").iterdir()] == ["a"]


def test_expansion_to_a_smaller_size_does_not_shrink_the_disk(shelf, monkeypatch):
    def write(file, about):
        raise OSError("No space left on device")

    with monkeypatch.context() as full:
        full.setattr(volume_store, "_write_metadata", write)
        with pytest.raises(OSError, match="No space"):
            shelf.grow(shelf.get("a"), 4 * MIB)
    shelf.grow(shelf.get("a"), 2 * MIB)  # Users may ask for less then.
    assert shelf.disk_path("a").stat().st_size == 4 * MIB


def test_consistent_disk_copy_survives_scratch_cleanup_and_a_concurrent_copy(shelf, tmp_path):
    disk = shelf.disk_path("a")
    with volume_store.consistent_disk_copy(disk) as copy:
        with volume_store.consistent_disk_copy(disk) as other:
            assert other.read_bytes() == copy.read_bytes()
        volume_store.delete_leftover_temp_files(tmp_path)
        assert copy.read_bytes() == b"data".ljust(MIB, b"\0")
    assert [path.name for path in (tmp_path / "volumes").iterdir()] == ["a"]


def test_disk_deleted_during_a_copy_is_reported_as_missing(shelf, monkeypatch):
    monkeypatch.setattr(loop_devices, "find_device", lambda disk: shelf.delete("a") or "")
    with pytest.raises(FileNotFoundError), volume_store.consistent_disk_copy(shelf.disk_path("a")):
        pass


def test_cleanup_deletes_only_temporary_files_of_the_driver(shelf, tmp_path):
    names = ["project/.git", "volumes/.notes", f"volumes/.{shelf.id_for_name('b')}", "snapshots/.gone-snap-1"]
    for name in names:
        (tmp_path / name).mkdir(parents=True)
    volume_store.delete_leftover_temp_files(tmp_path)
    assert [name for name in names if (tmp_path / name).exists()] == names[:2]
