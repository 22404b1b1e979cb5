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


def container(name: str, *directories: Path, readonly: bool = False) -> EngineContainerSpec:
    mounts = [cri.Mount(container_path=f"/{path.name}", host_path=str(path), readonly=readonly) for path in directories]
    pod = cri.PodSandboxConfig(metadata={"uid": "uid"})
    return EngineContainerSpec(name, Path(), cri.ContainerConfig(mounts=mounts), "sandbox", pod)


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
