"""The storage of a member, and the threads that write its files."""

import threading

from minik8s.store.raft.disk import FileRaftStorage
from tests.factories import scenario
from tests.store.raft.members import configs


@scenario
async def test_closed_storage_leaves_no_thread_that_could_still_write(tmp_path):
    before = set(threading.enumerate())
    disk = FileRaftStorage(configs(tmp_path, "a", secure=False)["a"])
    await disk.open()
    assert set(threading.enumerate()) - before
    disk.close()
    assert not set(threading.enumerate()) - before
