"""The eviction manager outlives the pods that it measures."""

import asyncio
import random
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

import msgspec
import pytest

from minik8s.api.core_v1 import Pod
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.pod_eviction.eviction_manager import EvictionManager, EvictionPolicy
from minik8s.node.kubelet.pod_eviction.pressure import parse_thresholds
from tests.control.apiserver.harness import running, scenario
from tests.helpers.factories import make_node


@scenario
async def test_eviction_manager_survives_a_pod_deleted_while_its_usage_is_measured(tmp_path):
    volumes = [{"name": "data", "emptyDir": {"sizeLimit": "100Ki"}}]
    spec = {"containers": [{"name": "c", "image": "x"}], "volumes": volumes}
    pod = msgspec.convert({"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": spec}, Pod)
    worker = SimpleNamespace(uid="u", uses_node_resources=True, pod=pod)
    checks: asyncio.Queue[None] = asyncio.Queue()

    async def usage():
        worker.pod = None
        return []

    def workers():
        checks.put_nowait(None)
        return [worker]

    manager = EvictionManager(
        EvictionPolicy(check_s=0.01),
        SimpleNamespace(container_usages=usage),
        root=tmp_path,
        workers=workers,
        reclaim=None,
        events=None,
        node=None,
        clock=SystemClock(),
    )
    async with asyncio.TaskGroup() as group:
        running = group.create_task(manager.run())
        for _ in range(2):
            await checks.get()
        running.cancel()


class Worker:
    """The worker of a running pod, which records its eviction."""

    def __init__(self, uid, **spec):
        meta = {"name": uid, "namespace": "n", "uid": uid}
        self.pod = msgspec.convert({"metadata": meta, "spec": {"containers": [{"name": "c"}], **spec}}, Pod)
        self.uid, self.verdict = uid, None
        self.uses_node_resources, self.is_kubelet_terminating_pod = True, False

    def evict(self, verdict, grace_s):
        self.verdict, self.uses_node_resources, self.is_kubelet_terminating_pod = verdict, False, True


async def check_once(root, workers, usage, threshold="nodefs.available<1Gi", on_reclaim=lambda: None):
    """Lets a node that is short of disk space be checked once."""
    checked = asyncio.Event()

    async def sleep(_):
        checked.set()
        await asyncio.Event().wait()

    async def reclaim():
        on_reclaim()

    manager = EvictionManager(
        EvictionPolicy(parse_thresholds(threshold)),
        SimpleNamespace(container_usages=usage),
        root=root,
        workers=lambda: workers,
        reclaim=reclaim,
        events=SimpleNamespace(event=lambda *_: None),
        node=make_node(),
        clock=SystemClock(),
    )
    with patch("asyncio.sleep", sleep):
        async with running(manager.run()):
            await checked.wait()


@pytest.fixture
def disk(monkeypatch):
    """The statistics of a full disk."""
    full = SimpleNamespace(f_bavail=0, f_frsize=1, f_blocks=2**40, f_ffree=1, f_files=1)
    monkeypatch.setattr("os.statvfs", lambda _: full)
    return full


@scenario
async def test_pod_over_its_own_limit_is_not_disrupted_and_goes_before_others_do(tmp_path, disk):
    greedy, other = Worker("greedy", volumes=[{"name": "v", "emptyDir": {"sizeLimit": "1Ki"}}]), Worker("other")
    (volume := tmp_path / "pods/greedy/volumes/kubernetes.io~empty-dir/v").mkdir(parents=True)
    (volume / "file").write_bytes(b"x" * 10_000)
    await check_once(tmp_path, [greedy, other], AsyncMock(return_value=[]))
    assert (greedy.verdict.is_disruption, other.verdict) == (False, None)


@pytest.mark.parametrize("is_relieved", [False, True])
@scenario
async def test_no_pod_is_evicted_for_pressure_that_ends_while_the_pods_are_measured(tmp_path, disk, is_relieved):
    async def usage():
        disk.f_bavail = 2**39 * is_relieved
        return []

    await check_once(tmp_path, [worker := Worker("only")], usage)
    assert (worker.verdict is None) == is_relieved


@pytest.mark.parametrize("threshold", ["nodefs.available<9", "nodefs.inodesFree<9"])
@scenario
async def test_no_pod_is_evicted_if_removing_images_frees_enough(tmp_path, disk, threshold):
    def reclaim():
        disk.f_bavail = disk.f_ffree = 9

    await check_once(tmp_path, [worker := Worker("only")], AsyncMock(return_value=[]), threshold, reclaim)
    assert worker.verdict is None


@pytest.mark.parametrize("place", ["pods/big/volumes/kubernetes.io~empty-dir/v", "logs/n_big_big/c", "c", "side"])
@pytest.mark.parametrize("threshold", ["nodefs.available<9", "nodefs.inodesFree<9", ""])
@scenario
async def test_volumes_logs_and_writable_layers_count_for_pressure_and_for_limits(tmp_path, disk, place, threshold):
    containers = [{"name": "c", "resources": {"limits": {"ephemeral-storage": "1Gi" if threshold else "1Ki"}}}]
    workers = [Worker(uid, containers=containers, volumes=[{"name": "v", "emptyDir": {}}]) for uid in ("small", "big")]
    (tmp_path / place).mkdir(parents=True)
    (tmp_path / place / "file").write_bytes(b"x" * 10_000)
    layer = SimpleNamespace(pod_uid="big", name=place, written_bytes=10_000, written_inodes=1)
    await check_once(tmp_path, workers, AsyncMock(return_value=[] if "/" in place else [layer]), threshold)
    assert [worker.uid for worker in workers if worker.verdict] == ["big"]


@pytest.mark.parametrize(("threshold", "victim"), [("nodefs.available<9", "large"), ("nodefs.inodesFree<9", "many")])
@scenario
async def test_lack_of_inodes_evicts_the_pod_with_most_files_and_not_the_largest(tmp_path, disk, threshold, victim):
    contents = {"large": [random.Random(0).randbytes(100_000)], "many": [b""] * 5}  # No file system compresses these.
    for uid, files in contents.items():
        (volume := tmp_path / f"pods/{uid}/volumes/kubernetes.io~empty-dir/v").mkdir(parents=True)
        for number, content in enumerate(files):
            (volume / str(number)).write_bytes(content)
    workers = [Worker(uid) for uid in contents]
    await check_once(tmp_path, workers, AsyncMock(return_value=[]), threshold)
    assert [worker.uid for worker in workers if worker.verdict] == [victim]
