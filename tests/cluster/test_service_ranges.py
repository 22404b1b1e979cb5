"""A cluster follows the ranges for Services that its API servers are given."""

import json

import pytest
from msgspec.structs import replace

from minik8s.cluster.directory import cluster as records
from minik8s.testing.cluster import Cluster


@pytest.mark.long
def test_cluster_starts_with_two_ranges_for_services() -> None:
    ranges = {"apiserver.service-cluster-ip-range": "127.255.96.0/24,fd00:96::/108"}
    with Cluster(stores=1, apiservers=1, nodes=1, engine="fake", extra_config=ranges) as cluster:
        patch = json.dumps({"spec": {"ipFamilyPolicy": "RequireDualStack"}})
        output = "-o=jsonpath={.spec.clusterIPs[*]}"
        addresses = cluster.kubectl("patch", "service/kube-dns", "-n", "kube-system", "-p", patch, output)
    assert addresses.startswith("127.255.96.10 fd00:96::")


def test_dns_keeps_its_address_in_a_range_that_contains_it() -> None:
    record = records.Cluster(name="a", stores=1, apiservers=1, nodes=1, network=20, ports={})
    widened = replace(record, extra_config={"apiserver.service-cluster-ip-range": "127.16.0.0/12"})
    assert widened.dns_ip == record.dns_ip
