"""What a name of the cluster's domain asks for."""

import pytest

from minik8s.node.dns.name_parsing import ParsedClusterName, address_from_dashed_name, address_from_ptr_name, parse


@pytest.mark.parametrize(
    ("name", "asked"),
    [
        ("", ParsedClusterName()),
        ("svc", ParsedClusterName("svc")),
        ("default.svc", ParsedClusterName("svc", "default")),
        ("web.default.svc", ParsedClusterName("svc", "default", "web")),
        ("web-0.web.default.svc", ParsedClusterName("svc", "default", "web", "web-0")),
        ("_http._tcp.web.default.svc", ParsedClusterName("svc", "default", "web", "", "tcp", "http")),
        ("10-1-2-3.default.pod", ParsedClusterName("pod", "default", "10-1-2-3")),
        ("a.b.c.d.e.svc", None),
        ("web.default", None),
    ],
)
def test_cluster_dns_names_are_parsed_as_in_coredns(name, asked):
    assert parse(name.split(".") if name else []) == asked


def test_ip_addresses_are_parsed_from_pod_names_and_reverse_lookup_names():
    assert [address_from_dashed_name(name) for name in ("10-1-2-3", "2001-db8--1", "web")] == [
        "10.1.2.3",
        "2001:db8::1",
        None,
    ]
    assert address_from_ptr_name(["1", "0", "3", "10", "in-addr", "arpa"]) == "10.3.0.1"
    assert address_from_ptr_name([*"1000000000000000000000008bd01002", "ip6", "arpa"]) == "2001:db8::1"
    assert address_from_ptr_name(["1", "2", "in-addr", "arpa"]) is None
