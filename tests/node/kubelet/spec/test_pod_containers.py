"""Who is in a pod."""

import msgspec

from minik8s.api.core_v1 import Pod
from minik8s.node.kubelet.spec import pod_containers

POD = msgspec.convert(
    {
        "spec": {
            "containers": [{"name": "web"}],
            "initContainers": [{"name": "first"}],
            "ephemeralContainers": [{"name": "debug", "targetContainerName": "web"}],
        }
    },
    Pod,
)


def test_init_app_and_ephemeral_containers_are_found_by_name():
    assert [each.name for each in pod_containers.all_containers(POD)] == ["first", "web", "debug"]
    assert pod_containers.find_container(POD, "debug") is not None
    assert pod_containers.find_container(POD, "none") is None
    assert pod_containers.find_container(None, "web") is None


def test_container_field_path_and_ephemeral_target_are_resolved_by_name():
    places = [pod_containers.container_field_path(POD, name) for name in ("web", "first", "debug", "none")]
    assert places == ["spec.containers{web}", "spec.initContainers{first}", "spec.ephemeralContainers{debug}", ""]
    assert [pod_containers.target_container_name(POD, name) for name in ("debug", "web")] == ["web", ""]
