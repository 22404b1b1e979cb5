"""What a pod asks for, what it was granted, and what its containers have."""

import msgspec
import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Pod, ResourceRequirements
from minik8s.api.meta_v1 import document_of
from minik8s.node.kubelet.lifecycle import resizing
from tests.node.kubelet.factories import api_pod, reported


def pod_with_cpu(cpu: str, *, status: dict[str, object] | None = None, resources: object = None) -> Pod:
    wanted = {"requests": {"cpu": cpu}, "limits": {"cpu": cpu, "memory": "1Gi"}}
    return api_pod(containers=[{"name": "c", "resources": wanted}], status=status, resources=resources)


def test_allocated_resources_override_the_desired_resources_of_the_pod_spec():
    before, after = pod_with_cpu("1"), pod_with_cpu("2", resources={"limits": {"cpu": "4"}})
    grant = resizing.requested_resources(before)
    assert resizing.with_granted_resources(before, grant) is before
    granted = resizing.with_granted_resources(after, grant)
    assert granted.spec == before.spec
    assert after.spec.containers[0].resources.limits["cpu"] == "2"


@pytest.mark.parametrize(
    ("condition", "expected"), [("PodResizePending", "1"), ("PodResizeInProgress", "1"), ("Ready", "2")]
)
def test_restarted_kubelet_recovers_the_allocated_resources(condition, expected):
    container_status = {"name": "c", "image": "", "imageID": "", "ready": True, "restartCount": 0}
    container_status |= {
        "allocatedResources": {"cpu": "1"},
        "resources": {"requests": {"cpu": "1"}, "limits": {"cpu": "1"}},
    }
    conditions = [{"type": condition, "status": "True"}]
    found = resizing.granted_resources_from_status(
        pod_with_cpu("2", status={"conditions": conditions, "containerStatuses": [container_status]})
    )
    assert found["c"].requests == {"cpu": expected}


def test_missing_container_limit_comes_from_the_pod():
    of_pod = api_pod(resources={"limits": {"cpu": "2", "memory": "1Gi"}, "requests": {"cpu": "1"}})
    assert resizing.fully_actuated_resources(of_pod, of_pod.spec.containers[0]).amounts == {
        "cpu": (0, 2000),
        "memory": (0, 1 << 30),
    }


def test_status_shows_the_actual_container_resources():
    before, after = pod_with_cpu("1"), pod_with_cpu("2")
    after.spec.containers[0].resources.limits["memory"] = "2Gi"
    has = resizing.fully_actuated_resources(before, before.spec.containers[0])
    granted = after.spec.containers[0].resources
    assert resizing.container_status_resources(granted, has) == document_of(before.spec.containers[0].resources)
    assert resizing.container_status_resources(granted, None) == document_of(granted)
    assert resizing.container_status_resources(None, has) == {}
    assert msgspec.to_builtins(granted)["limits"]["cpu"] == "2"


@pytest.mark.parametrize(("observed", "generation", "cpu"), [(1, 2, "1"), (2, 2, "2"), (None, 2, "2"), (1, None, "2")])
def test_resize_that_no_kubelet_has_observed_is_not_granted_yet(observed, generation, cpu):
    statuses = [reported("side", allocatedResources={"cpu": "1"}, resources={})]
    pod = api_pod(
        initContainers=[{"name": "side", "restartPolicy": "Always", "resources": {"requests": {"cpu": "2"}}}],
        status={"observedGeneration": observed, "initContainerStatuses": statuses},
    )
    pod = replace(pod, metadata=replace(pod.metadata, generation=generation))
    granted = resizing.with_granted_resources(pod, resizing.granted_resources_from_status(pod))
    assert granted.spec.initContainers[0].resources.requests == {"cpu": cpu}


@pytest.mark.parametrize("status", [reported(), reported("unknown", resources={})])
def test_status_without_resources_or_of_an_unknown_container_does_not_change_the_grant(status):
    conditions = [{"type": "PodResizeInProgress", "status": "True"}]
    pod = pod_with_cpu("2", status={"conditions": conditions, "containerStatuses": [status]})
    assert resizing.granted_resources_from_status(pod) == {"": None, "c": pod.spec.containers[0].resources}


def test_pod_as_a_whole_keeps_the_requests_of_its_status_while_a_resize_is_pending():
    status = {
        "conditions": [{"type": "PodResizePending", "status": "True"}],
        "allocatedResources": {"cpu": "1", "memory": "1Gi"},
        "resources": {"requests": {"cpu": "1", "memory": "1Gi"}},
    }
    pod = api_pod(resources={"requests": {"cpu": "64"}}, status=status)
    assert resizing.granted_resources_from_status(pod)[""].requests == {"cpu": "1"}


def test_deferred_resizes_are_ordered_by_priority_then_guaranteed_class_then_age():
    amounts = {"cpu": "1", "memory": "1Gi"}
    guaranteed = api_pod(containers=[{"name": "c", "resources": {"requests": amounts, "limits": amounts}}])
    expected = [
        resizing.DeferredResize(api_pod(priority=1), since_s=4),
        resizing.DeferredResize(guaranteed, since_s=3),
        resizing.DeferredResize(api_pod(), since_s=1),
        resizing.DeferredResize(api_pod(), since_s=2),
    ]
    backwards = expected[::-1]
    assert sorted(backwards, key=lambda resize: resize.sort_key) == expected


@pytest.mark.parametrize(
    ("cpu", "memory", "expected"), [(1, 1, ""), (2, 1, "update"), (1, 2, "restart"), (2, 2, "restart")]
)
@pytest.mark.parametrize("is_limit", [False, True])
def test_resize_restarts_a_container_if_any_changed_resource_requires_it(is_limit, cpu, memory, expected):
    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    container = api_pod(containers=[{"name": "c", "resizePolicy": policy}]).spec.containers[0]
    has = resizing.ActuatedResources(None, {"cpu": (1, 1), "memory": (1, 1)})
    amounts = {"cpu": (1, cpu), "memory": (1, memory)} if is_limit else {"cpu": (cpu, 1), "memory": (memory, 1)}
    granted = resizing.ActuatedResources(None, amounts)
    assert resizing.required_resize_action(container, granted, has) == expected
    assert resizing.required_resize_action(container, has, granted) == expected


@pytest.mark.parametrize("actual", [None, ResourceRequirements()])
def test_status_shows_the_granted_resources_where_the_container_has_none(actual):
    granted = pod_with_cpu("2").spec.containers[0].resources
    assert resizing.container_status_resources(granted, resizing.ActuatedResources(actual, {})) == document_of(granted)
