"""A fact lasts as long as who states it."""

from minik8s.kit.process import file_locks


def test_shared_lock_lasts_until_its_last_holder_has_gone(tmp_path):
    path = tmp_path / "fact"
    assert not file_locks.is_locked(path)
    with file_locks.hold_shared_lock(path):
        with file_locks.hold_shared_lock(path):
            assert file_locks.is_locked(path)
        assert file_locks.is_locked(path)
    assert not file_locks.is_locked(path)
