"""`minik8s why` gives the right answer in each situation, and its command resolves it and breaks nothing."""

import pytest

from minik8s.cluster.addons.gateway_api.definitions import gateway_api_crds
from minik8s.testing import Cluster
from tests.helpers.thorough import IS_THOROUGH
from tests.tools.why.broken_manifests import MISTAKES, OF_NODES
from tests.tools.why.live_run import connect, play
from tests.tools.why.remedies_of_autoscalers import OF_AUTOSCALERS
from tests.tools.why.remedies_of_extensions import of_extensions, webhook_and_adapter
from tests.tools.why.remedies_of_nodes import OF_FIRST_NODES, OF_MACHINES
from tests.tools.why.remedies_of_objects import OF_OBJECTS, OF_WHOLE_CLUSTER
from tests.tools.why.remedies_of_volumes import OF_CLASSES, OF_VOLUMES
from tests.tools.why.remedies_of_workloads import OF_QUOTAS, OF_REFERENCES, OF_WORKLOADS
from tests.tools.why.reported_situations import REPORTED, WITH_TAINTS

pytestmark = pytest.mark.long
ROUNDS = ((*MISTAKES, *REPORTED), (WITH_TAINTS, *OF_NODES[0]), *OF_NODES[1:])
SETTINGS = {
    "nodes.container-restart-backoff": "2",
    "controllers.horizontal-pod-autoscaler-sync-period": "5s",
}
REALISTIC_SETTINGS = {
    "controllers.node-monitor-grace-period": "15s",
    "nodes.startup-seconds": "0",
    "nodes.shutdown-seconds": "0",
}
only_thorough = pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH")


def test_suggested_commands_fix_all_broken_manifests() -> None:
    with Cluster(stores=1, apiservers=1, engine="fake", extra_config=SETTINGS) as cluster:
        install_gateway_api(cluster)
        for situations in ROUNDS:
            play(cluster.kubeconfig, situations)


def test_remedies_for_volumes_quotas_and_autoscalers_work() -> None:
    settings = SETTINGS | {"controllers.horizontal-pod-autoscaler-sync-period": "2s"}
    with Cluster(stores=1, apiservers=1, engine="fake", extra_config=settings) as cluster:
        play(cluster.kubeconfig, (*OF_AUTOSCALERS, *OF_VOLUMES, *OF_QUOTAS))


@only_thorough
def test_rarer_remedies_work() -> None:
    settings = SETTINGS | {"nodes.devices": "gpu.example.com=1"}
    with Cluster(stores=1, apiservers=1, engine="fake", extra_config=settings) as cluster:
        install_gateway_api(cluster)
        for situations in ((*OF_WORKLOADS, *OF_REFERENCES), *OF_CLASSES):
            play(cluster.kubeconfig, situations)


@only_thorough
def test_remedies_for_deletions_refusals_and_other_programs_work() -> None:
    settings = SETTINGS | {"controllers.horizontal-pod-autoscaler-sync-period": "2s"}
    with Cluster(stores=1, apiservers=1, engine="fake", extra_config=settings) as cluster:
        install_gateway_api(cluster)
        play(cluster.kubeconfig, OF_OBJECTS)
        for situation in OF_WHOLE_CLUSTER:
            play(cluster.kubeconfig, [situation])
        with webhook_and_adapter() as port:  # It comes last: without its adapter, no namespace can be deleted.
            play(cluster.kubeconfig, of_extensions(port))


@only_thorough
def test_remedies_for_nodes_and_attached_disks_work() -> None:
    with Cluster(
        stores=1, apiservers=1, nodes=0, engine="fake", simulation="realistic", extra_config=REALISTIC_SETTINGS
    ) as cluster:
        for situation in OF_FIRST_NODES:
            play(cluster.kubeconfig, [situation])
        play(cluster.kubeconfig, OF_MACHINES)


def install_gateway_api(cluster: Cluster) -> None:
    with connect(cluster.kubeconfig) as kubectl:
        for definition in gateway_api_crds():
            kubectl.rest.request_document("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    cluster.wait("gatewayclass/minik8s", "condition=Accepted")
