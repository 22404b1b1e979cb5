"""ReplicationControllers: the pods they select."""

from minik8s.control.apiserver.resources.scale import read_scale
from tests.control.apiserver.resources.kinds import created, validation_errors
from tests.control.apiserver.seeds import seed


def test_validation_errors_match_upstream():
    assert validation_errors("ReplicationController", seed("ReplicationController", selector={"app": "api"})) == [
        'spec.template.metadata.labels: Invalid value: {"app":"web"}: `selector` does not match template `labels`'
    ]


def test_replicationcontroller_scale_status_has_replicas_and_selector():
    assert read_scale(created("ReplicationController", seed("ReplicationController")))["status"] == {
        "replicas": 0,
        "selector": "app=web",
    }
