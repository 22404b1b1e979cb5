"""Pods of a StatefulSet know who they are."""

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
