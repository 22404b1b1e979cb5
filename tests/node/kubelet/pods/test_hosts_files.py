"""A running pod's hosts file follows Services."""

import asyncio

import pytest

from minik8s.api.core_v1 import SERVICES
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.node.kubelet.pods.hosts_files import EtcHostsWriter
from minik8s.node.kubelet.spec.dns import ClusterDns
from tests.node.kubelet.factories import api_pod
from tests.node.kubelet.world import World, in_phase


@pytest.mark.long
def test_services_and_endpoints_are_in_the_hosts_file_of_a_running_pod(node):
    async def scenario(w: World):
        look = 'until grep -q " $name" /etc/hosts; do sleep 0.05; done'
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


@pytest.mark.parametrize(("path", "is_managed"), [("/etc/hosts", False), ("/etc/hosts.d", True)])
def test_hosts_file_is_rewritten_in_place_unless_the_container_mounts_its_own(tmp_path, path, is_managed):
    pod = api_pod(containers=[{"name": "c", "volumeMounts": [{"name": "v", "mountPath": path}]}])
    writer = EtcHostsWriter(ClusterDns(), list, list, lambda uid: tmp_path)
    (tmp_path / "etc-hosts").write_text("old\n" * 999)
    with (tmp_path / "etc-hosts").open() as mounted:
        mounts = asyncio.run(writer.write_file_and_get_mounts(pod, pod.spec.containers[0], ["10.1.0.2"]))
        assert bool(mounts) == mounted.read().endswith("10.1.0.2\tweb\n") == is_managed


@pytest.mark.parametrize("has_host_network", [False, True])
def test_pod_that_uses_the_resolver_of_its_node_finds_the_machine_in_its_hosts_file(tmp_path, has_host_network):
    pod = api_pod(hostNetwork=has_host_network)
    cluster = ClusterDns(servers=("10.1.0.10",), extra_hosts=(("host.minik8s.internal", "10.1.253.2"),))
    writer = EtcHostsWriter(cluster, list, list, lambda uid: tmp_path)
    asyncio.run(writer.write_file_and_get_mounts(pod, pod.spec.containers[0], ["10.1.0.2"]))
    lines = (tmp_path / "etc-hosts").read_text().splitlines()
    assert ("10.1.253.2\thost.minik8s.internal" in lines) == has_host_network


def test_hosts_file_that_stands_in_for_dns_has_the_machine_too(tmp_path):
    pod = api_pod()
    cluster = ClusterDns(has_hosts_file=True, extra_hosts=(("host.minik8s.internal", "10.1.253.2"),))
    writer = EtcHostsWriter(cluster, list, list, lambda uid: tmp_path)
    asyncio.run(writer.write_file_and_get_mounts(pod, pod.spec.containers[0], ["10.1.0.2"]))
    assert "10.1.253.2\thost.minik8s.internal\n" in (tmp_path / "etc-hosts").read_text()


def test_services_leave_the_file_of_a_running_pod_when_the_kubelet_stops_updating_them(tmp_path):
    pod = api_pod()
    earlier = EtcHostsWriter(ClusterDns(has_hosts_file=True), list, list, lambda uid: tmp_path)
    asyncio.run(earlier.write_file_and_get_mounts(pod, pod.spec.containers[0], ["10.1.0.2"]))
    own_lines, _services = (tmp_path / "etc-hosts").read_text().split("\n# Services")
    asyncio.run(EtcHostsWriter(ClusterDns(), list, list, lambda uid: tmp_path).remove_services(["uid"]))
    assert (tmp_path / "etc-hosts").read_text() == own_lines
