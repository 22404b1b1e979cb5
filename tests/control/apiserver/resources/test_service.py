"""Services: the addresses and ports they claim."""

import pytest

from tests.control.apiserver.resources.kinds import BALANCED, GIVEN, KINDS, NAME, created, service, warnings

TOPOLOGY = "service.kubernetes.io/topology"


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (service(clusterIP="None"), []),
        (
            service(clusterIP="None", sessionAffinity="ClientIP"),
            ["spec.SessionAffinity is ignored for headless services"],
        ),
        (
            service(externalIPs=["1.2.3.4"]),
            ["spec.externalIPs is deprecated and may no longer be implemented in some clusters"],
        ),
        (
            service() | {"metadata": NAME | {"annotations": {f"{TOPOLOGY}-aware-hints": "auto"}}},
            [f"annotation {TOPOLOGY}-aware-hints is deprecated, please use {TOPOLOGY}-mode instead"],
        ),
    ],
)
def test_ignored_or_deprecated_service_fields_cause_warnings(document, expected):
    assert warnings("Service", document) == expected


def test_service_reserves_its_cluster_ip_and_node_ports():
    claims = KINDS["Service"].claims(created("Service", GIVEN))
    assert [claim.name for claim in claims] == ["serviceips/10.0.0.1", "servicenodeports/30001"]
    assert [f"{claim.taken.field}: {claim.taken.message}" for claim in claims] == [
        'spec.clusterIPs: Invalid value: ["10.0.0.1"]: failed to allocate IP 10.0.0.1: provided IP is already '
        "allocated",
        "spec.ports[0].nodePort: Invalid value: 30001: provided port is already allocated",
    ]
    assert KINDS["Service"].claims(created("Service", service(clusterIP="None"))) == []


def test_node_port_is_claimed_once_for_all_protocols_and_health_checks():
    claims = KINDS["Service"].claims(created("Service", BALANCED))
    assert [claim.name for claim in claims] == ["servicenodeports/30001", "servicenodeports/30002"]
