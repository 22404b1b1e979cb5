"""Memory that a process no longer uses is freed, and goes back to the system."""

import asyncio
import gc
import platform
import subprocess
import sys
import weakref

import pytest

from minik8s.kit.data.string_interning import intern_string
from minik8s.kit.process.memory import CLEANUP_INTERVAL_S, release_unused_memory_periodically, usable_memory_bytes
from tests.sim.store.virtual_loop import run


class Connection:
    """Refers to itself, as a connection does through its transport."""

    def __init__(self) -> None:
        self.protocol = self


async def pass_cleanup_interval(**options) -> None:
    task = asyncio.create_task(release_unused_memory_periodically(**options))
    await asyncio.sleep(10 * CLEANUP_INTERVAL_S)  # On a slow machine, the pauses are longer.
    task.cancel()


@pytest.mark.long
@pytest.mark.parametrize(
    ("new_blocks_max", "is_freed"),
    [pytest.param(10**9, True, id="small process"), pytest.param(-(10**9), False, id="large process")],
)
def test_old_garbage_is_collected_unless_that_would_block_for_long(new_blocks_max, is_freed):
    gc.disable()
    try:
        connection = weakref.ref(Connection())
        run(pass_cleanup_interval(new_blocks_max=new_blocks_max))
        assert (connection() is None) == is_freed
    finally:
        gc.enable()


def test_names_of_deleted_objects_leave_the_caches():
    intern_string("job-1")
    run(pass_cleanup_interval(new_blocks_max=-(10**9)))
    assert intern_string.cache_info().currsize == 0


_PRELUDE = """
import re, threading
from minik8s.kit.process import memory

def resident_mib():
    return int(re.search(r"RssAnon:\\s*(\\d+)", open("/proc/self/status").read())[1]) / 1024

def entries():
    return [b"x" * size for size in [4000] * 10_000]

memory.share_heap_between_threads()
log = []
thread = threading.Thread(target=lambda: log.extend(entries()))
thread.start()
thread.join()
del log[:-1]  # The last entry keeps the heap from shrinking.
before_mib = resident_mib()
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="needs glibc")
@pytest.mark.parametrize(
    ("step", "growth_mib_max"),
    [
        pytest.param("log += entries()", 20, id="used by another thread"),
        pytest.param("memory.release_free_pages()", -20, id="returned to the system"),
    ],
)
def test_40_mib_that_a_thread_has_allocated_are_available_when_freed(step, growth_mib_max):
    program = f"{_PRELUDE}\n{step}\nprint(resident_mib() - before_mib)"
    assert float(subprocess.check_output([sys.executable, "-c", program], timeout=120)) < growth_mib_max


@pytest.mark.parametrize(
    ("membership", "limited"), [("0::/a/b", "a/memory.max"), ("4:memory:/a/b\n0::/", "memory/memory.limit_in_bytes")]
)
def test_usable_memory_is_the_lowest_limit_of_the_cgroups_above(tmp_path, membership, limited):
    for name, text in {"cgroup": membership, "a/b/memory.max": "max\n", limited: "123456\n"}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert usable_memory_bytes(tmp_path, tmp_path / "cgroup") == 123456
    assert usable_memory_bytes(tmp_path, tmp_path / "missing") > 123456
