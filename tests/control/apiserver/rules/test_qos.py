"""The quality of service follows from requests and limits."""

import pytest

from minik8s.control.apiserver.rules.podresize import validate_resize
from minik8s.control.apiserver.rules.qos import qos_class
from tests.control.apiserver.resources.kinds import container


@pytest.mark.parametrize(
    ("resources", "expected"),
    [
        ([{}], "BestEffort"),
        ([{"requests": {"cpu": "0"}}], "BestEffort"),
        ([{"limits": {"cpu": "1", "memory": "1Gi"}}], "Guaranteed"),
        ([{"limits": {"cpu": "1", "memory": "1Gi"}, "requests": {"cpu": "1", "memory": "1Gi"}}], "Guaranteed"),
        ([{"limits": {"cpu": "1", "memory": "1Gi"}, "requests": {"cpu": "500m"}}], "Burstable"),
        ([{"limits": {"cpu": "1", "memory": "1Gi"}, "requests": {"cpu": "0"}}], "Burstable"),
        ([{"limits": {"cpu": "1"}}], "Burstable"),
        ([{"limits": {"cpu": "1", "memory": "1Gi"}}, {}], "Burstable"),
        ([{"requests": {"cpu": "1"}}], "Burstable"),
    ],
)
def test_the_quality_of_service_follows_from_the_resources(resources, expected):
    assert qos_class({"containers": [container(resources=item) for item in resources]}) == expected


def test_pod_level_resources_decide_the_qos_class():
    amounts = {"cpu": "1", "memory": "1Gi"}
    spec = {"containers": [container()], "resources": {"requests": amounts, "limits": amounts}}
    assert qos_class(spec) == "Guaranteed"
    assert qos_class(spec | {"resources": {"requests": {"cpu": "1"}}}) == "Burstable"


def test_pod_that_an_earlier_release_has_classed_differently_can_be_resized():
    def stored(limit):
        resources = {"requests": {"cpu": "0", "memory": "1Gi"}, "limits": {"cpu": limit, "memory": "1Gi"}}
        spec = {"containers": [container(resources=resources)]}
        return {"metadata": {}, "spec": spec, "status": {"qosClass": "Guaranteed"}}

    assert validate_resize(stored("2"), stored("1")) == []
