"""A container is only charged for files in memory that it must have written. Its pod has them all."""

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
    files.cap(writer)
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


def test_what_a_container_writes_until_it_is_killed_does_not_count_beside_another_writer(tmp_path: Path) -> None:
    memory = create_volumes(tmp_path) / "memory"
    files = MemoryFiles(lambda _: tmp_path / "none")
    writer, neighbour = container("writer", memory, limit_mib=4), container("neighbour", memory)
    files.add(writer)
    files.add(neighbour)
    (memory / "file").write_bytes(bytes(6 * MIB))
    files.add(later := container("later", memory))
    assert [files.uncharged_bytes(bundle) // MIB for bundle in (writer, neighbour, later)] == [6, 6, 0]
    files.cap(writer, has_written_uncharged=True)
    (memory / "last").write_bytes(bytes(6 * MIB))
    files.remove(writer)
    assert (files.pod_bytes(neighbour), files.charges(neighbour), files.uncharged_bytes(neighbour)) == (4 * MIB, {}, 0)
