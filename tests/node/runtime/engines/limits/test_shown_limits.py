"""Programs find their container's limits in /sys/fs/cgroup, whether or not the runtime can create a cgroup."""

import asyncio
import os
import re
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from minik8s.kit.linux import kernel
from minik8s.node.runtime.engines.engine import ContainerResourceUsage, EngineContainerSpec
from minik8s.node.runtime.engines.limits import shown_limits
from minik8s.node.runtime.engines.limits.container_cgroups import ContainerCgroup
from minik8s.node.runtime.engines.limits.own_cgroups import UNIFIED, parse_own_cgroups
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.namespaces import needs_user_namespaces
from tests.helpers.waiting import until
from tests.node.runtime.node_namespaces import NodeNamespaces
from tests.node.runtime.process import MINIK8S, OWN_PROCESSES, Runtime, running_runtime, runtime_in_process

MIB = 1 << 20
# As Java and Go do, it takes its cgroup from /proc/self/cgroup, and the first mount of that from mountinfo.
READER = """
def read(controller, old_name, new_name):
    paths = {name: path for line in open("/proc/self/cgroup") for _, names, path in [line.strip().split(":", 2)]
             for name in names.split(",")}
    for words in map(str.split, open("/proc/self/mountinfo")):
        if controller in paths and words[-3] == "cgroup" and controller in words[-1].split(","):
            assert words[3] == paths[controller] == "/"
            return open(f"{words[4]}/{old_name}").read().split()[0]
        if controller not in paths and words[-3] == "cgroup2":
            assert words[3] == paths[""] == "/"
            return open(f"{words[4]}/{new_name}").read().split()[0]

print(int(read("memory", "memory.limit_in_bytes", "memory.max")) >> 20, read("cpu", "cpu.cfs_quota_us", "cpu.max"))
print(int(read("memory", "memory.usage_in_bytes", "memory.current")) >> 20)
"""
# Its eight processes share these 40 MiB.
SERVER = """
import os, time
data = b"x" * (40 << 20)
os.fork(), os.fork(), os.fork()
print("up", flush=True)
time.sleep(1000)
"""


async def launch(runtime: Runtime, *command: str, **resources: int) -> str:
    pod = runtime.sandbox_config("web")
    linux = cri.LinuxContainerConfig(resources=resources, security_context={"namespace_options": OWN_PROCESSES})
    return await runtime.launch(await runtime.client.run_sandbox(pod), pod, "m", *command, linux=linux)


async def read_in(runtime: Runtime, container: str) -> list[int]:
    """Returns the limit of memory in MiB, the quota of CPU time, and the used MiB."""
    code, output = await runtime.client.exec_sync(container, ["python3", "-c", READER], 60)
    assert code == 0, output
    return list(map(int, output.split()))


async def check_limits_and_usage(runtime: Runtime) -> None:
    container = await launch(runtime, "python3", "-c", SERVER, memory_limit_in_bytes=256 * MIB, cpu_quota=150_000)
    await until(lambda: runtime.log_text("web").count("up") == 8)
    stats = (await runtime.client._call(cri.ContainerStatsRequest(container_id=container))).stats
    assert 40 * MIB < stats.memory.working_set_bytes.value < 120 * MIB
    *limits, used_mib = await read_in(runtime, container)
    assert limits == [256, 150_000]
    assert 40 < used_mib < 120

    await runtime.client.update_container(container, cri.LinuxContainerResources(memory_limit_in_bytes=1024 * MIB))
    await runtime.client.update_container(container, cri.LinuxContainerResources(cpu_quota=90_000))
    assert (await read_in(runtime, container))[:2] == [1024, 90_000]


@needs_user_namespaces
@pytest.mark.own_node
def test_program_reads_its_current_limits_and_a_usage_that_counts_shared_pages_once(tmp_path: Path) -> None:
    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            await check_limits_and_usage(runtime)

    asyncio.run(main())


@needs_user_namespaces
@pytest.mark.own_node
def test_cpu_time_and_periods_grow_while_nobody_asks_for_metrics(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(kernel, "may_create_cgroups", lambda: False)
    script = "cat /sys/fs/cgroup/cpu.stat /sys/fs/cgroup/cpu/cpu.stat 2>/dev/null"

    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            program = "import time\nwhile time.process_time() < 0.1: pass\ntime.sleep(1000)"
            container = await launch(runtime, "python3", "-c", program, cpu_quota=50_000)

            async def read_counters() -> dict[bytes, int]:
                _, output = await runtime.client.exec_sync(container, ["sh", "-c", script], 60)
                return {name: int(number) for name, number in re.findall(rb"(\w+) (\d+)\n", output)}

            first = await until(read_counters)

            async def have_grown() -> bool:
                counters = await read_counters()
                return counters.get(b"nr_periods", 0) > first[b"nr_periods"] and counters[b"usage_usec"] > 0

            await until(have_grown)

    asyncio.run(main())


@pytest.mark.long
def test_limits_are_the_same_with_and_without_a_cgroup(who) -> None:
    home, options = who

    async def main() -> None:
        async with running_runtime(home, **options) as runtime:
            await check_limits_and_usage(runtime)

    asyncio.run(main())


@pytest.mark.long
@needs_user_namespaces
@pytest.mark.skipif(not shutil.which("runc"), reason="needs runc")
def test_limits_of_the_engine_oci_can_change_without_a_cgroup(who) -> None:
    home, options = who
    if os.geteuid() == 0 and not options:
        pytest.skip("root has cgroups")
    node = NodeNamespaces(home, (), options.get("line", MINIK8S), options.get("env"))

    async def main() -> None:
        async with running_runtime(home, "--engine=oci", *node.flags, **options | {"line": node.line}) as runtime:
            await check_limits_and_usage(runtime)

    with closing(node):
        asyncio.run(main())


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="creating cgroups needs root")
@pytest.mark.own_node
def test_cpu_limit_slows_a_container_whose_cgroup_ends_with_it(tmp_path: Path) -> None:
    script = "until cat /sys/fs/cgroup/cpu.stat /sys/fs/cgroup/cpu/cpu.stat | grep -q 'nr_throttled [1-9]'; do :; done"

    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            container = await launch(runtime, "sh", "-c", script, cpu_quota=1000)
            assert (await runtime.ended("uid-web", container)).exit_code == 0
            cgroups = Path("/sys/fs/cgroup")
            assert not [*cgroups.glob(f"minik8s/{container}"), *cgroups.glob(f"*/minik8s/{container}")]

    asyncio.run(main())


@pytest.mark.parametrize(
    ("files", "controllers", "covered"),
    [
        pytest.param(["memory.max", "cpu.max"], ["cpu", "memory"], [], id="both enforced"),
        pytest.param(["memory.max", "cpu.max"], [], ["cpu.max", "memory.max", "cgroup.controllers"], id="neither"),
        pytest.param(["memory.max"], ["memory"], ["cgroup.controllers"], id="no controller for cpu"),
        pytest.param([], [], ["."], id="no controller at all"),
    ],
)
def test_only_the_limits_that_a_cgroup_of_version_2_lacks_are_covered(
    tmp_path: Path, files: list[str], controllers: list[str], covered: list[str]
) -> None:
    (real := tmp_path / "real").mkdir()
    for name in (*files, "cgroup.controllers"):
        (real / name).touch()
    config = cri.ContainerConfig(linux={"resources": {"memory_limit_in_bytes": MIB}})
    bundle = EngineContainerSpec("c", tmp_path, config, "s", cri.PodSandboxConfig())
    first, *covers = shown_limits.prepare(bundle, ContainerCgroup({UNIFIED: real}, controllers))
    assert (first["source"], first["destination"]) == (str(real), "/sys/fs/cgroup")
    assert [str(Path(cover["destination"]).relative_to("/sys/fs/cgroup")) for cover in covers] == covered
    if "memory" not in controllers:
        assert (tmp_path / "limits/memory.max").read_text() == f"{MIB}\n"


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("memory.limit_in_bytes", {"1048576"}),
        ("memory.memsw.limit_in_bytes", {"1048576"}),
        ("memory.usage_in_bytes", {"8192"}),
        ("memory.stat", {"hierarchical_memory_limit 1048576", "total_rss 8192", "total_inactive_file 0"}),
        ("cpuacct.usage", {"7000"}),
        ("memory.max", {"1048576"}),
        ("memory.current", {"8192"}),
        ("cpu.stat", {"usage_usec 7"}),
    ],
)
def test_plain_files_have_the_current_limits_and_usage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, expected: set[str]
) -> None:
    is_unified = name in ("memory.max", "memory.current", "cpu.stat")
    monkeypatch.setattr(shown_limits, "read_own_cgroups", lambda: {UNIFIED if is_unified else "memory": tmp_path})
    bundle = EngineContainerSpec("c", tmp_path, cri.ContainerConfig(), "s", cri.PodSandboxConfig())
    shown_limits.prepare(bundle, ContainerCgroup())

    changes = cri.LinuxContainerResources(memory_limit_in_bytes=MIB)
    shown_limits.show_limits(bundle, changes)
    bundle.config.linux.resources.MergeFrom(changes)
    shown_limits.show_usages([bundle], {"c": ContainerResourceUsage(7000, 8192, 8192, 8192, 0, 0)})
    lines = set((tmp_path / "limits" / name).read_text().splitlines())
    assert expected <= lines if name.endswith(".stat") else expected == lines


HYBRID = b"""\
36 27 0:32 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755
37 36 0:33 / /sys/fs/cgroup/cpu,cpuacct rw shared:7 - cgroup cgroup rw,cpu,cpuacct
38 36 0:34 / /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset
40 36 0:36 /docker/7 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw
"""
DELEGATED = b"""\
36 27 0:32 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw
37 36 0:32 /a\\040b /sys/fs/cgroup rw - cgroup2 cgroup2 rw
"""


@pytest.mark.parametrize(
    ("membership", "mountinfo", "expected"),
    [
        pytest.param(
            "3:cpuset:/\n2:cpu,cpuacct:/user\n1:memory:/docker/7\n0::/user\n",
            HYBRID,
            {"cpu": "cpu,cpuacct/user", "cpuacct": "cpu,cpuacct/user", "cpuset": "cpuset", "memory": "memory"},
            id="version 1",
        ),
        pytest.param("0::/a b/own\n", DELEGATED, {UNIFIED: "own"}, id="version 2, below a later mount"),
        pytest.param("0::/user\n", b"36 27 0:32 / /sys rw - sysfs sysfs rw\n", {}, id="not mounted"),
    ],
)
def test_own_cgroups_are_found_in_the_mounts(membership: str, mountinfo: bytes, expected: dict[str, str]) -> None:
    directories = {name: Path("/sys/fs/cgroup", path) for name, path in expected.items()}
    assert parse_own_cgroups(membership, mountinfo) == directories
