"""Resource lists: sums, and what a pod asks for at its worst moment."""

import pytest

from minik8s.api.compute_resources import resource_lists


def test_resource_list_arithmetic_keeps_the_quantity_format():
    assert resource_lists.add({"cpu": "500m"}, {"cpu": "1", "memory": "1Gi"}) == {"cpu": "1500m", "memory": "1Gi"}
    assert resource_lists.multiply({"cpu": "500m", "memory": "1Gi"}, 3) == {"cpu": "1500m", "memory": "3Gi"}
    assert resource_lists.subtract({"cpu": "2", "pods": "1"}, {"cpu": "500m"}) == {"cpu": "1500m", "pods": "1"}
    assert resource_lists.subtract({"cpu": "1"}, {"cpu": "3"}) == {"cpu": "0"}
    assert resource_lists.max_per_resource({"cpu": "1", "a": "1"}, {"cpu": "900m", "b": "2"}) == {
        "cpu": "1",
        "a": "1",
        "b": "2",
    }


def asking(cpu, **more):
    return {"resources": {"requests": {"cpu": cpu}}, **more}


@pytest.mark.parametrize(
    ("spec", "cpu"),
    [
        ({"containers": [asking("100m"), asking("200m")]}, "300m"),
        ({"containers": [asking("100m")], "initContainers": [asking("1"), asking("500m")]}, "1"),
        ({"containers": [asking("100m")], "initContainers": [asking("200m", restartPolicy="Always")]}, "300m"),
        (
            {
                "containers": [asking("100m")],
                "initContainers": [asking("200m", restartPolicy="Always"), asking("500m")],
            },
            "700m",
        ),
        (
            {
                "containers": [asking("100m")],
                "initContainers": [asking("500m"), asking("200m", restartPolicy="Always")],
            },
            "500m",
        ),
        ({"containers": [asking("100m")], **asking("2")}, "2"),
    ],
    ids=["together", "one after the other", "beside", "after a sidecar", "before a sidecar", "as a whole"],
)
def test_pod_requests_are_the_peak_over_init_and_app_containers(spec, cpu):
    assert resource_lists.pod_requests_or_limits(spec, "requests") == {"cpu": cpu}


@pytest.mark.parametrize(
    ("name", "is_extended"),
    [("x.io/gpu", True), ("cpu", False), ("kubernetes.io/a", False), ("requests.x.io/gpu", False), ("x.io/a b", False)],
)
def test_extended_resource_names_need_a_domain_other_than_kubernetes_io(name, is_extended):
    assert resource_lists.is_extended_resource(name) is is_extended
