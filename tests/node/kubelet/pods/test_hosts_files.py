"""A running pod's hosts file follows Services."""

import pytest

from minik8s.api.core_v1 import SERVICES
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from tests.node.kubelet.world import World, in_phase

pytestmark = pytest.mark.long


def test_services_and_endpoints_are_in_the_hosts_file_of_a_running_pod(node):
    async def scenario(w: World):
        look = 'until grep -q " $name" $CONTAINER_ROOT/etc/hosts; do sleep 0.05; done'
        script = f"echo begun; for name in web db-0.db; do {look}; done"
        await w.create("client", "sh", "-c", script, restartPolicy="Never")
        await w.logged("client", "begun")
        for name, cluster_ip in (("web", None), ("db", "None")):
            service = {"metadata": {"name": name}, "spec": {"clusterIP": cluster_ip, "ports": [{"port": 80}]}}
            await w.client.create(SERVICES, service, namespace="default")
        meta = {"name": "db-1", "labels": {"kubernetes.io/service-name": "db"}}
        endpoints = [{"addresses": ["10.1.0.2"], "hostname": "db-0"}]
        document = {"metadata": meta, "addressType": "IPv4", "endpoints": endpoints}
        await w.client.create(ENDPOINTSLICES, document, namespace="default")
        await w.wait("client", in_phase("Succeeded"))

    node.run(scenario)
