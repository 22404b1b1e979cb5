"""A container without a cgroup has the CPU time of all its processes, and only their memory."""

import asyncio
from pathlib import Path

import pytest

from minik8s.kit.linux import kernel
from minik8s.kit.linux.proc_files import ProcessStat
from minik8s.node.runtime.engines.usage_meter import container_processes, ticks_between
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.namespaces import needs_user_namespaces
from tests.helpers.waiting import until
from tests.node.runtime.process import runtime_in_process

MIB = 1 << 20
# At each SIGUSR1, a child computes for half a second, and ends. Only SIGUSR2 makes its parent wait for it.
FORKS = """import os, signal, time
signals = [signal.SIGUSR1, signal.SIGUSR2]
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
print("done", flush=True)
while True:
    if signal.sigwait(signals) == signal.SIGUSR2:
        os.wait()
    elif child := os.fork():
        os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
    else:
        while time.process_time() < 0.5:
            pass
        os._exit(0)
    print("done", flush=True)
"""


def process(own: int = 0, children: int = 0, *, parent: int = 0, start: int = 1, state: str = "S") -> ProcessStat:
    return ProcessStat.parse(f"1 (a) {state} {parent} {'0 ' * 9} {own} 0 {children} 0 20 0 1 0 {start}".encode())


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        pytest.param({1: process(12, 5), 2: process(53, 7), 3: process(4, 1)}, 10, id="all go on"),
        pytest.param({1: process(12, 65)}, 5, id="the parent has waited"),
        pytest.param({1: process(12, 5)}, 2, id="nobody has waited"),
        pytest.param({1: process(10, 5), 2: process(3, start=9)}, 3, id="another process has the PID"),
    ],
)
def test_each_tick_counts_once(after: dict[int, ProcessStat], expected: int) -> None:
    assert ticks_between({1: process(10, 5), 2: process(50, 7)}, after) == expected


def test_container_has_its_zombies_and_the_processes_that_it_had_before() -> None:
    machine = {
        1: process(),
        2: process(parent=1, state="Z"),
        3: process(parent=1),  # an orphan of another container
        4: process(parent=3, state="Z"),
        5: process(),
        6: process(start=9),
    }
    assert list(container_processes(machine, [1, 7], {5: process(), 6: process()})) == [1, 2, 5]


async def read_stats(runtime, container: str) -> cri.ContainerStats:
    return (await runtime.client._call(cri.ContainerStatsRequest(container_id=container))).stats


@needs_user_namespaces
@pytest.mark.own_node
def test_time_of_an_ended_child_counts_once_before_and_after_its_parent_waits(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(kernel, "may_create_cgroups", lambda: False)

    async def main() -> list[float]:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            container = await runtime.launch(await runtime.client.run_sandbox(pod), pod, "m", "python3", "-c", FORKS)
            times_s = []
            for count, name in enumerate(("", "USR1", "USR2"), start=1):
                if name:
                    await runtime.client.exec_sync(container, ["sh", "-c", f"kill -{name} 1"], 60)
                await until(lambda count=count: runtime.log_text("web").count("done") == count)
                times_s.append((await read_stats(runtime, container)).cpu.usage_core_nano_seconds.value / 1e9)
            return times_s

    start_s, ended_s, waited_s = asyncio.run(main())
    assert ended_s - start_s > 0.4
    assert 0 <= waited_s - ended_s < 0.4


@needs_user_namespaces
@pytest.mark.own_node
def test_processes_with_which_the_runtime_enters_a_container_are_not_its_usage(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(kernel, "may_create_cgroups", lambda: False)

    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            container = await runtime.launch(await runtime.client.run_sandbox(pod), pod, "m", "sleep", "1000")
            command = ["sh", "-c", "echo runs >/proc/1/fd/1; until [ -e /end ]; do sleep 0.1; done"]
            commands = [asyncio.create_task(runtime.client.exec_sync(container, command, 120)) for _ in range(3)]
            await until(lambda: runtime.log_text("web").count("runs") == 3)
            stats = await read_stats(runtime, container)
            await runtime.client.exec_sync(container, ["touch", "/end"], 60)
            await asyncio.gather(*commands)
            assert stats.memory.working_set_bytes.value < 8 * MIB

    asyncio.run(main())
