"""`minik8s why` gives the right answer in each situation, and its command resolves it and breaks nothing."""

import pytest

from minik8s.cluster.addons.gateway_api.definitions import gateway_api_crds
from minik8s.testing import Cluster
from tests.why.broken_manifests import MISTAKES, OF_NODES
from tests.why.live_run import connect, play
from tests.why.reported_situations import REPORTED, WITH_TAINTS

pytestmark = pytest.mark.long
ROUNDS = ((*MISTAKES, *REPORTED), (WITH_TAINTS, *OF_NODES[0]), *OF_NODES[1:])
SETTINGS = {
    "nodes.container-restart-backoff": "2",
    "controllers.horizontal-pod-autoscaler-sync-period": "5s",
}


def test_suggested_commands_fix_all_broken_manifests() -> None:
    with Cluster(stores=1, apiservers=1, engine="fake", extra_config=SETTINGS) as cluster:
        with connect(cluster.kubeconfig) as kubectl:
            for definition in gateway_api_crds():
                kubectl.rest.request_document(
                    "POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition
                )
        cluster.wait("gatewayclass/minik8s", "condition=Accepted")
        for situations in ROUNDS:
            play(cluster.kubeconfig, situations)
