"""Addresses and networks, as strictly as Kubernetes 1.36 reads them."""

import pytest

from minik8s.control.apiserver.rules.ip_addresses import (
    address_errors,
    address_warnings,
    network_errors,
    network_warnings,
    strict_address_errors,
    strict_network_errors,
)
from tests.control.apiserver.resources.kinds import service, validation_errors

ADDRESS = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
NETWORK = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.9.8.7", []),
        ("2001:db8::1", []),
        ("10.9.8", [ADDRESS]),
        ("", [ADDRESS]),
        ("010.9.8.7", ["must not have leading 0s"]),
        ("::ffff:1.2.3.4", ["must not be an IPv4-mapped IPv6 address"]),
        ("fe80::1%eth0", [ADDRESS]),
    ],
)
def test_ip_address_is_validated(text, expected):
    assert address_errors(text) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.0.0.0/8", []),
        ("2001:db8::/64", []),
        ("10.0.0.0", [NETWORK]),
        ("10.0.0.0/33", [NETWORK]),
        ("10.0.0.5/24", ["must not have bits set beyond the prefix length"]),
        ("010.0.0.0/8", ["must not have leading 0s in IP or prefix length"]),
        ("10.0.0.0/08", ["must not have leading 0s in IP or prefix length"]),
    ],
)
def test_cidr_is_validated(text, expected):
    assert network_errors(text) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.9.8.7", []),
        ("2001:db8::1", []),
        ("no address", []),
        ("010.9.8.7", ['a: non-standard IP address "010.9.8.7" is invalid: use "10.9.8.7"']),
        ("::ffff:1.2.3.4", ['a: non-standard IP address "::ffff:1.2.3.4" is invalid: use "1.2.3.4"']),
        ("2001:DB8::1", ['a: IPv6 address "2001:DB8::1" should be in RFC 5952 canonical format ("2001:db8::1")']),
    ],
)
def test_noncanonical_ip_address_causes_a_warning(text, expected):
    assert address_warnings("a", text) == expected


def test_noncanonical_cidr_causes_a_warning():
    assert network_warnings("a", "10.0.0.0/8") == []
    warning = 'a: IPv6 CIDR value "2001:DB8::/32" should be in RFC 5952 canonical format ("2001:db8::/32")'
    assert network_warnings("a", "2001:DB8::/32") == [warning]


def test_strict_validation_requires_canonical_form():
    assert strict_address_errors("2001:DB8::1") == ['must be in canonical form ("2001:db8::1")']
    assert strict_network_errors("2001:DB8::/32") == ['must be in canonical form ("2001:db8::/32")']


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            service(externalTrafficPolicy="Local"),
            ['spec.externalTrafficPolicy: Invalid value: "Local": may only be set for externally-accessible services'],
        ),
        (
            service(loadBalancerSourceRanges=["10.0.0.1/8"]),
            [
                "spec.LoadBalancerSourceRanges: Forbidden: may only be used when `type` is 'LoadBalancer'",
                'spec.LoadBalancerSourceRanges[0]: Invalid value: "10.0.0.1/8": must not have bits set beyond the '
                "prefix length",
            ],
        ),
        (service(type="NodePort", externalTrafficPolicy="Local"), []),
    ],
)
def test_external_traffic_policy_and_source_ranges_of_a_service_are_validated(document, expected):
    assert validation_errors("Service", document) == expected


def test_ip_block_excludes_other_peer_fields_and_is_validated():
    peer = {"podSelector": {}, "ipBlock": {"cidr": "10.0.0.5/24"}}
    policy = {"metadata": {"name": "p"}, "spec": {"podSelector": {}, "ingress": [{"from": [peer]}]}}
    assert validation_errors("NetworkPolicy", policy) == [
        'spec.ingress[0].from[0].ipBlock.cidr: Invalid value: "10.0.0.5/24": must not have bits set beyond the prefix '
        "length",
        "spec.ingress[0].from[0]: Forbidden: may not specify both ipBlock and another peer",
    ]
