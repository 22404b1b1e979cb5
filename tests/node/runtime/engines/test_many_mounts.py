"""A container with many mounts must not keep the runtime busy for long."""

import cProfile
import pstats

from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.node.runtime.engines.mount_namespace import prepare_rootfs
from minik8s.wire.cri import api_pb2 as cri


def test_work_for_the_mount_points_grows_with_their_number(tmp_path):
    def calls(count: int) -> int:
        home = tmp_path / str(count)
        home.mkdir()
        mounts = [cri.Mount(container_path=f"/volume-{number}", host_path=str(home)) for number in range(count)]
        bundle = EngineContainerSpec("c", home, cri.ContainerConfig(mounts=mounts), "s", cri.PodSandboxConfig())
        profile = cProfile.Profile()
        profile.runcall(prepare_rootfs, bundle, has_proc=False)
        return pstats.Stats(profile).total_calls

    assert calls(100) < 2.2 * calls(50)
