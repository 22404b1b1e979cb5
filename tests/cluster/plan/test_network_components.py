"""The flags with which the mapped ports and the mounts of `kind` reach the components."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from minik8s.cluster.directory.record import KindNodeRecord, PublishedPort
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.kit.linux.node_mounts import NodeMount
from tests.cluster.factories import plan_of, wanted


def value(args: list[str], flag: str) -> str:
    return args[args.index(flag) + 1]


@pytest.mark.usefixtures("planned_as_root")
def test_mapped_port_leads_to_its_node_and_else_to_the_ingress(tmp_path: Path) -> None:
    ports = [
        PublishedPort("127.0.0.1", 8000, 443, "node-0", "UDP"),
        PublishedPort("127.0.0.1", 8080, 80, "node-0"),
        PublishedPort("0.0.0.0", 8443, 443, "node-1"),
    ]
    kind_nodes = [KindNodeRecord(name="ci-control-plane", mounts=[NodeMount(node_path="/a", machine_path="/b")])]
    plain = resolve_settings(tmp_path / "a", wanted(stores=1, apiservers=1, engine="oci"))
    cluster = replace(plain, ports=plain.ports | {"proxy/health": 1}, published_ports=ports, kind_nodes=kind_nodes)
    plan = plan_of(cluster, tmp_path / "a")
    first, second = map(cluster.node_ip, cluster.node_names)
    assert value(plan["proxy"], "--map-ports").split(",") == [
        f"127.0.0.1:8000/UDP={first}:443",
        f"127.0.0.1:8080/TCP={first}:80={cluster.ingress_address(80)[0]}:8080",
        f"0.0.0.0:8443/TCP={second}:443={cluster.edge_ip}:{cluster.ports['ingress/https']}",
    ]
    assert value(plan["ingress"], "--redirect-port") == "8443"
    assert "*.localhost" in value(plan["dns"], "--hosts")

    # A node that is added later has no mounts, but keeps its files to itself, too.
    mounts = [json.loads(value(plan[f"kubelet-{node}"], "--node-mounts")) for node in cluster.node_names]
    assert [[mount["node_path"] for mount in of_node] for of_node in mounts] == [["/a"], []]
    assert value(plan["kubelet-node-0"], "--extra-hosts")
    assert value(plan["controllers"], "--local-kubelets").startswith("ci-control-plane=")
