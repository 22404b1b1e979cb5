"""What a container may use: shares, quotas, limits, and who goes first when memory runs out."""

import pytest

from minik8s.node.kubelet.spec import resources
from minik8s.node.kubelet.spec.resources import HostResources, container_resources, pod_cgroup_resources
from tests.node.kubelet.factories import api_pod

GI = 1 << 30
HOST = HostResources({"memory": "10Gi"})
BOTH = {"cpu": "1", "memory": "1Gi"}
ZEROS = {"cpu": "0", "memory": "0"}


def container(name: str = "c", requests=None, limits=None, **more):
    return {"name": name, "image": "i", "resources": {"requests": requests or {}, "limits": limits or {}}} | more


def of(pod, name: str = "c", host: HostResources = HOST):
    assert pod.spec is not None
    members = [*pod.spec.containers, *(pod.spec.initContainers or ())]
    return resources.container_resources(pod, next(each for each in members if each.name == name), host)


@pytest.mark.parametrize(
    ("requests", "limits", "of_pod", "shares", "quota_us", "memory"),
    [
        ({}, {}, {}, 2, 0, 0),
        ({}, ZEROS, BOTH, 1024, 100_000, GI),
        ({"cpu": "300"}, {}, {}, 262144, 0, 0),
        ({"cpu": "500m"}, {}, {}, 512, 0, 0),
        ({}, {"cpu": "2"}, {}, 2048, 200_000, 0),
        ({"cpu": "0"}, {"cpu": "5m"}, {}, 2, 1000, 0),
        ({"cpu": "100m"}, {"cpu": "1", "memory": "1Gi"}, {}, 102, 100_000, GI),
        ({}, {}, {"cpu": "1", "memory": "2Gi"}, 1024, 100_000, 2 * GI),
        ({}, {"memory": "1Gi"}, {"cpu": "1", "memory": "2Gi"}, 1024, 100_000, GI),
    ],
)
def test_container_cgroup_limits_fall_back_to_pod_level_limits(requests, limits, of_pod, shares, quota_us, memory):
    found = of(api_pod(containers=[container(requests=requests, limits=limits)], resources={"limits": of_pod}))
    assert (found.cpu_shares, found.cpu_quota, found.memory_limit_in_bytes) == (shares, quota_us, memory)


@pytest.mark.parametrize(
    ("spec", "qos", "adjusted"),
    [
        ({"containers": [container()]}, "BestEffort", 1000),
        ({"containers": [container(requests=ZEROS, limits={"ephemeral-storage": "1"})]}, "BestEffort", 1000),
        ({"containers": [container(limits={"cpu": "1"})]}, "Burstable", 999),
        ({"containers": [container(requests={"cpu": "1m"}, limits=BOTH)]}, "Burstable", 999),
        ({"containers": [container(requests={"cpu": "1000m"}, limits=BOTH)]}, "Guaranteed", -997),
        ({"containers": [container(limits=BOTH)], "initContainers": [container("i")]}, "Burstable", 999),
        ({"containers": [container("d", BOTH)], "initContainers": [container()]}, "Burstable", 999),
        ({"initContainers": [container("i", BOTH)], "resources": {"requests": {"memory": "5Gi"}}}, "Burstable", 800),
        ({"priority": 2_000_000_000, "priorityClassName": "system-cluster-critical"}, "BestEffort", 1000),
        ({"containers": [container(limits={"cpu": "1", "memory": "1Gi"})]}, "Guaranteed", -997),
        ({"containers": [container(requests={"memory": "1Gi"})]}, "Burstable", 900),
        ({"containers": [container(requests={"memory": "10Gi"})]}, "Burstable", 3),
        ({"containers": [container(requests={"cpu": "1"})]}, "Burstable", 999),
        ({"containers": [container(requests={"memory": "0"}, limits={"cpu": "1", "memory": "1Gi"})]}, "Burstable", 999),
        ({"containers": [container(), container("d", requests={"memory": "1Gi"})]}, "Burstable", 999),
        # What the pod wants beyond its containers is theirs in equal parts.
        (
            {"containers": [container(), container("d")], "resources": {"requests": {"memory": "4Gi"}}},
            "Burstable",
            800,
        ),
        ({"containers": [container()], "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}, "Guaranteed", -997),
        (
            {"containers": [container()], "priority": 2_000_001_000, "priorityClassName": "system-node-critical"},
            "BestEffort",
            -997,
        ),
    ],
)
def test_oom_score_depends_on_the_qos_class(spec, qos, adjusted):
    pod = api_pod(**spec)
    assert (resources.qos_class(pod), of(pod).oom_score_adj) == (qos, adjusted)


def test_sidecars_have_no_higher_oom_score_than_regular_containers():
    sidecar = container("s", requests={"memory": "1Mi"}, restartPolicy="Always")
    pod = api_pod(
        initContainers=[sidecar], containers=[container(requests={"memory": "2Gi"}), container("d", {"memory": "3Gi"})]
    )
    assert of(pod, "s").oom_score_adj == of(pod).oom_score_adj == 800


def test_memory_oom_group_is_set_only_on_cgroup_v2():
    assert dict(of(api_pod(), host=HostResources(has_unified_cgroups=True)).unified) == {"memory.oom.group": "1"}
    assert not of(api_pod()).unified


def test_container_without_a_memory_limit_does_not_swap():
    host = HostResources(has_unified_cgroups=True, can_limit_swap=True)
    assert of(api_pod(), host=host).unified["memory.swap.max"] == "0"


def test_hugepage_limits_use_the_page_size_names_of_the_kernel():
    limits = {"hugepages-2Mi": "4Mi", "hugepages-1Gi": "1Gi", "memory": "1Gi", "cpu": "1"}
    found = of(api_pod(containers=[container(limits=limits)])).hugepage_limits
    assert {each.page_size: each.limit for each in found} == {"2MB": 4 << 20, "1GB": GI}


def test_pod_status_has_pod_level_resources():
    asked = {"requests": {"cpu": "1", "ephemeral-storage": "1Gi"}, "limits": {"cpu": "2", "memory": "1Gi"}}
    one = api_pod(containers=[container(**asked)])
    assert resources.pod_level_resource_status(one) == {
        "resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "2", "memory": "1Gi"}},
        "allocatedResources": asked["requests"],
    }
    # One without a limit may use whatever there is.
    two = api_pod(containers=[container(**asked), container("d")])
    assert resources.pod_level_resource_status(two)["resources"] == {"requests": {"cpu": "1"}}
    assert resources.pod_level_resource_status(api_pod()) == {"resources": {}, "allocatedResources": None}


def test_limits_that_do_not_fit_into_cri_become_the_largest_ones():
    pod = api_pod(containers=[{"name": "c", "resources": {"limits": {"cpu": "1e30", "memory": "1e30"}}}])
    for limits in (container_resources(pod, pod.spec.containers[0], HostResources()), pod_cgroup_resources(pod)):
        assert (limits.cpu_quota, limits.memory_limit_in_bytes) == (2**44 - 1, 2**63 - 1)


@pytest.mark.parametrize(
    ("init", "of_pod", "cpus", "memory"),
    [
        (container("i", limits=BOTH), None, 1, GI),
        (container("i", limits=BOTH, restartPolicy="Always"), None, 2, 2 * GI),
        (container("i", limits={"cpu": "3"}), None, 3, 0),
        (container("i", limits={"memory": "3Gi"}), None, 0, 3 * GI),
        (container("i", limits=ZEROS), None, 0, 0),
        (container("i"), {"limits": {"cpu": "3"}}, 3, 0),
        (container("i"), {"limits": {"memory": "3Gi"}}, 0, 3 * GI),
    ],
)
def test_pod_cgroup_has_a_limit_if_the_pod_or_all_its_containers_have_it(init, of_pod, cpus, memory):
    found = pod_cgroup_resources(
        api_pod(containers=[container("c", BOTH, BOTH)], initContainers=[init], resources=of_pod)
    )
    assert (found.cpu_shares, found.cpu_quota, found.memory_limit_in_bytes) == (1024, cpus * 100_000, memory)


@pytest.mark.parametrize("limits", [{}, {"cpu": "2", "memory": "2Gi"}])
def test_pod_cgroup_has_the_wider_limits_during_a_resize_in_either_direction(limits):
    narrow = pod_cgroup_resources(api_pod(containers=[container(limits=BOTH)]))
    wide = pod_cgroup_resources(api_pod(containers=[container("c", BOTH, limits)]))
    assert resources.max_resources(narrow, wide) == resources.max_resources(wide, narrow) == wide
