"""What objects use of quotas, and which quotas are about them."""

import pytest

from minik8s.api.compute_resources import quota_usage

CONTAINER = {"name": "c", "resources": {"requests": {"cpu": "1", "x.io/gpu": "2"}, "limits": {"memory": "1Gi"}}}
POD = {"metadata": {}, "spec": {"containers": [CONTAINER]}}


def test_pod_usage_equals_its_requests_until_it_terminates():
    assert quota_usage.object_usage("pods", "", POD, now_s=0) == {
        "count/pods": "1",
        "pods": "1",
        "cpu": "1",
        "requests.cpu": "1",
        "requests.x.io/gpu": "2",
        "limits.memory": "1Gi",
    }
    assert quota_usage.object_usage("pods", "", POD | {"status": {"phase": "Failed"}}, now_s=0) == {"count/pods": "1"}


@pytest.mark.parametrize(
    ("spec", "node_ports", "balancers"),
    [
        ({"ports": [{}, {}]}, "0", "0"),
        ({"type": "NodePort", "ports": [{}, {}]}, "2", "0"),
        ({"type": "LoadBalancer", "ports": [{}]}, "1", "1"),
        ({"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False, "ports": [{}, {"nodePort": 3}]}, "1", "1"),
    ],
)
def test_service_usage_counts_node_ports_and_load_balancers(spec, node_ports, balancers):
    used = quota_usage.object_usage("services", "", {"metadata": {}, "spec": spec}, now_s=0)
    assert (used["services.nodeports"], used["services.loadbalancers"]) == (node_ports, balancers)


def test_pvc_usage_also_counts_for_its_storage_class():
    spec = {"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"metadata": {}, "spec": spec, "status": {"allocatedResources": {"storage": "2Gi"}}}
    used = quota_usage.object_usage("persistentvolumeclaims", "", claim, now_s=0)
    assert used["requests.storage"] == used["fast.storageclass.storage.k8s.io/requests.storage"] == "2Gi"
    assert used["fast.storageclass.storage.k8s.io/persistentvolumeclaims"] == "1"


@pytest.mark.parametrize(
    ("plural", "group", "name", "expected"),
    [
        ("pods", "", "requests.x.io/gpu", True),
        ("pods", "", "limits.cpu", True),
        ("pods", "", "services", False),
        ("secrets", "", "secrets", True),
        ("deployments", "apps", "count/deployments.apps", True),
        ("deployments", "apps", "deployments", False),
    ],
)
def test_quota_resource_applies_to_its_kinds_only(plural, group, name, expected):
    assert quota_usage.limit_applies_to_kind(plural, group, name) is expected


def test_quota_scopes_select_best_effort_or_terminating_pods():
    bare = {"metadata": {}, "spec": {"containers": [{"name": "c"}], "activeDeadlineSeconds": 5}}
    for scope, pod, expected in (
        ("BestEffort", bare, True),
        ("BestEffort", POD, False),
        ("Terminating", bare, True),
        ("NotTerminating", bare, False),
    ):
        assert quota_usage.matches_all_scopes({"spec": {"scopes": [scope]}}, "pods", "", pod) is expected, scope
    assert quota_usage.matches_all_scopes({"spec": {}}, "secrets", "", {"metadata": {}})
    assert not quota_usage.matches_all_scopes({"spec": {"scopes": ["BestEffort"]}}, "secrets", "", {"metadata": {}})


def test_pods_must_specify_the_resources_that_a_quota_limits():
    containers = [CONTAINER, {"name": "b"}, {"name": "a"}]
    assert (
        quota_usage.missing_resources_message({"spec": {"containers": containers}}, ["requests.cpu", "pods"])
        == "requests.cpu for: a,b"
    )


def test_resource_claim_usage_counts_devices_per_device_class():
    def wanted(name, count=0):
        mode = {"allocationMode": "ExactCount", "count": count} if count else {"allocationMode": "All"}
        return {"deviceClassName": name, **mode}

    requests = [{"exactly": wanted("gpu", 2)}, {"firstAvailable": [wanted("gpu", 3), wanted("gpu", 1), wanted("nic")]}]
    claim = {"metadata": {}, "spec": {"devices": {"requests": requests}}}
    kind, devices = ("resourceclaims", "resource.k8s.io"), "deviceclass.resource.k8s.io/devices"
    assert quota_usage.object_usage(*kind, claim, now_s=0) == {
        "requests.deviceclass.resource.kubernetes.io/gpu": "5",
        "requests.deviceclass.resource.kubernetes.io/nic": "32",
        "count/resourceclaims.resource.k8s.io": "1",
        f"gpu.{devices}": "5",
        f"nic.{devices}": "32",
    }
    assert quota_usage.limit_applies_to_kind(*kind, f"gpu.{devices}")
    assert not quota_usage.limit_applies_to_kind("pods", "", f"gpu.{devices}")


def test_pod_level_resources_exempt_containers_from_specifying_quota_resources():
    spec = {"containers": [{"name": "c"}]}
    assert quota_usage.missing_resources_message({"spec": spec}, ["requests.cpu"]) == "requests.cpu for: c"
    spec["resources"] = {"limits": {"memory": "1Gi"}}
    assert quota_usage.missing_resources_message({"spec": spec}, ["requests.cpu"]) == ""


@pytest.mark.parametrize(
    ("desired", "actual", "allocated", "reason", "requests", "limits"),
    [
        ("1", "2", "2", "", "2", "2"),
        ("1", "1", "3", "", "3", "1"),
        ("4", "2", "2", "Deferred", "4", "4"),
        ("4", "2", "2", "Infeasible", "2", "2"),
    ],
)
def test_resized_pod_usage_is_the_larger_of_desired_and_actual_resources(
    desired, actual, allocated, reason, requests, limits
):
    def container(cpu):
        return {"name": "c", "resources": {"requests": {"cpu": cpu}, "limits": {"cpu": cpu}}}

    status = {
        "containerStatuses": [container(actual) | {"allocatedResources": {"cpu": allocated}}],
        "conditions": [{"type": "PodResizePending", "reason": reason}] if reason else [],
    }
    pod = {"metadata": {}, "spec": {"containers": [container(desired)]}, "status": status}
    used = quota_usage.object_usage("pods", "", pod, now_s=0)
    assert (used["requests.cpu"], used["limits.cpu"]) == (requests, limits)
