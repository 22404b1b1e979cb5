"""Pods of a StatefulSet know who they are."""

import pytest

from minik8s.control.controllers.workloads import stateful_pods
from minik8s.control.controllers.workloads.revision_history import HASH
from tests.control.controllers.factories import statefulset, template

CLAIM = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}


def test_pod_gets_its_name_hostname_and_labels_from_its_ordinal():
    asked = statefulset(volumeClaimTemplates=[CLAIM])
    made = stateful_pods.stateful_pod_document(asked, 4, template=template("v1"), revision="web-abc")
    assert made["metadata"]["name"] == made["spec"]["hostname"] == "web-4"
    assert made["spec"]["subdomain"] == "nginx"
    assert made["metadata"]["labels"] == {
        "app": "web",
        HASH: "web-abc",
        stateful_pods.POD_NAME: "web-4",
        stateful_pods.POD_INDEX: "4",
    }
    assert made["spec"]["volumes"] == [{"name": "data", "persistentVolumeClaim": {"claimName": "data-web-4"}}]


def test_claim_takes_the_place_of_the_volume_with_its_name():
    made = template("v1")
    made["spec"]["volumes"] = [{"name": "data", "emptyDir": {}}, {"name": "cache", "emptyDir": {}}]
    spec = stateful_pods.stateful_pod_document(
        statefulset(volumeClaimTemplates=[CLAIM]), 0, template=made, revision="r"
    )["spec"]
    assert spec["volumes"] == [
        {"name": "data", "persistentVolumeClaim": {"claimName": "data-web-0"}},
        {"name": "cache", "emptyDir": {}},
    ]


@pytest.mark.parametrize("selected", [{"app": "web"}, None])
def test_claim_has_the_labels_of_its_template_and_of_the_selector(selected):
    labeled = CLAIM | {"metadata": {"name": "data", "labels": {"disk": "ssd"}}}
    owner = statefulset(volumeClaimTemplates=[labeled], selector={"matchLabels": selected})
    assert stateful_pods.claims_for(owner, 0)["data"]["metadata"]["labels"] == {"disk": "ssd"} | (selected or {})


def test_claim_has_the_finalizers_of_its_template():
    protected = CLAIM | {"metadata": {"name": "data", "finalizers": ["example.com/backup"]}}
    claim = stateful_pods.claims_for(statefulset(volumeClaimTemplates=[protected]), 0)["data"]
    assert claim["metadata"]["finalizers"] == ["example.com/backup"]
