"""A container is only charged for files in memory that it must have written. Its pod has the others."""

from pathlib import Path

import pytest

from minik8s.kit.linux import kernel
from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.node.runtime.engines.limits.memory_files import MemoryFiles
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.namespaces import needs_user_namespaces

MIB = 1 << 20
pytestmark = [needs_user_namespaces, pytest.mark.own_node]


def create_volumes(tmp_path: Path) -> Path:
    """Returns the parent of a pod's emptyDirs `memory` and `disk`."""
    volumes = tmp_path / "pods/uid/volumes/kubernetes.io~empty-dir"
    for name in ("memory", "disk"):
        (volumes / name).mkdir(parents=True)
    kernel.mount("tmpfs", volumes / "memory", "tmpfs", data="size=16m")
    return volumes


def container(name: str, *directories: Path, readonly: bool = False, limit_mib: int = 0) -> EngineContainerSpec:
    mounts = [cri.Mount(container_path=f"/{path.name}", host_path=str(path), readonly=readonly) for path in directories]
    pod = cri.PodSandboxConfig(metadata={"uid": "uid"})
    config = cri.ContainerConfig(mounts=mounts, linux={"resources": {"memory_limit_in_bytes": limit_mib * MIB}})
    return EngineContainerSpec(name, Path(), config, "sandbox", pod)


def test_container_is_charged_for_the_growth_while_it_is_the_only_writer(tmp_path: Path) -> None:
    volumes = create_volumes(tmp_path)
    files = MemoryFiles(lambda _: volumes / "none")
    memory = volumes / "memory"
    main, second = container("main", memory, volumes / "disk"), container("second", memory)
    reader = container("reader", memory, readonly=True)

    def after_writing(name: str, size_mib: int) -> list[int]:
        (volumes / name).write_bytes(bytes(size_mib * MIB))
        charges = [sum(files.charges(bundle).values()) for bundle in (main, second, reader)]
        return [size // MIB for size in (*charges, files.pod_bytes(main))]

    (memory / "of-init-container").write_bytes(bytes(MIB))
    files.add(main)
    files.add(reader)
    assert after_writing("disk/file", 1) == [0, 0, 0, 1]
    assert after_writing("memory/first", 3) == [3, 0, 0, 4]
    files.add(second)
    assert after_writing("memory/second", 2) == [3, 0, 0, 6]
    assert after_writing("memory/first", 1) == [1, 0, 0, 4]
    (memory / "last-of-second").write_bytes(bytes(4 * MIB))
    files.remove(second)
    assert after_writing("memory/third", 1) == [2, 0, 0, 9]

    kernel.unmount(memory)
    assert after_writing("memory/on-disk", 1) == [0, 0, 0, 0]


def create_shared_memory(tmp_path: Path) -> Path:
    (tmp_path / "shm").mkdir()
    kernel.mount("tmpfs", tmp_path / "shm", "tmpfs", data="size=16m")
    return tmp_path / "shm"


def test_killed_container_leaves_its_pod_no_more_than_its_limit_in_all_file_systems(tmp_path: Path) -> None:
    memory, shared_memory = create_volumes(tmp_path) / "memory", create_shared_memory(tmp_path)
    files = MemoryFiles(lambda _: shared_memory)
    writer = container("writer", memory, limit_mib=4)
    neighbour = container("neighbour", memory, readonly=True)
    files.add(writer)
    (shared_memory / "file").write_bytes(bytes(3 * MIB))
    (memory / "file").write_bytes(bytes(6 * MIB))
    files.add(neighbour)
    assert files.pod_bytes(neighbour) == 4 * MIB
    files.remove(writer)
    assert files.pod_bytes(neighbour) == 4 * MIB

    (memory / "file").unlink()
    assert files.pod_bytes(neighbour) == 3 * MIB
    (memory / "later").write_bytes(bytes(6 * MIB))
    assert files.pod_bytes(neighbour) == 9 * MIB


def test_container_with_a_volume_at_dev_shm_does_not_write_to_that_of_its_pod(tmp_path: Path) -> None:
    memory, shared_memory = create_volumes(tmp_path) / "memory", create_shared_memory(tmp_path)
    files = MemoryFiles(lambda _: shared_memory)
    plain, replaced = container("plain"), container("replaced", memory)
    replaced.config.mounts[0].container_path = "/dev/shm"
    files.add(plain)
    files.add(replaced)
    (shared_memory / "file").write_bytes(bytes(MIB))
    assert [sum(files.charges(bundle).values()) for bundle in (plain, replaced)] == [MIB, 0]


@pytest.mark.parametrize(("limit_mib", "expected_mib"), [(4, 0), (8, 6), (0, 6)])
def test_file_of_an_unknown_writer_counts_for_the_pod_unless_a_lower_limit_may_have_refused_it(
    tmp_path: Path, limit_mib: int, expected_mib: int
) -> None:
    memory = create_volumes(tmp_path) / "memory"
    files = MemoryFiles(lambda _: tmp_path / "none")
    first, second = container("first", memory, limit_mib=limit_mib), container("second", memory, limit_mib=8)
    for bundle in (first, second):
        bundle.sandbox.linux.resources.memory_limit_in_bytes = 8 * MIB
        files.add(bundle)
    (memory / "file").write_bytes(bytes(6 * MIB))
    assert (files.charges(first), files.charges(second)) == ({}, {})
    files.remove(first)
    assert files.pod_bytes(second) == expected_mib * MIB


def test_running_container_may_have_written_the_files_that_a_new_runtime_finds(tmp_path: Path) -> None:
    memory = create_volumes(tmp_path) / "memory"
    (memory / "file").write_bytes(bytes(6 * MIB))
    bundle = container("writer", memory, limit_mib=4)
    old, new = MemoryFiles(lambda _: tmp_path / "none"), MemoryFiles(lambda _: tmp_path / "none")
    old.add(bundle)
    old.add(bundle, is_running=True)
    new.add(bundle, is_running=True)
    assert (old.pod_bytes(bundle), new.pod_bytes(bundle)) == (6 * MIB, 0)
