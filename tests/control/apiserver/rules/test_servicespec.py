"""Services are validated in upstream's words."""

import pytest

from minik8s.api.syntax.names import dns_subdomain_errors, label_key_errors
from tests.control.apiserver.resources.kinds import ADDRESS, service, validation_errors

NETWORK = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
SUBDOMAIN = dns_subdomain_errors("A.b")[0]
QUALIFIED = label_key_errors("a b")[0].removeprefix("name part ")
RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
RANGE = "must be between 1 and 65535, inclusive"


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (service(), []),
        (service(clusterIP="None"), []),
        ({"metadata": {"name": "s"}, "spec": {"clusterIP": "None"}}, []),
        ({"metadata": {"name": "s"}, "spec": {}}, ["spec.ports: Required value"]),
        (
            service(type="Magic"),
            [
                'spec.type: Unsupported value: "Magic": supported values: "ClusterIP", "ExternalName", '
                '"LoadBalancer", "NodePort"'
            ],
        ),
        (
            service({"port": 80}, {"port": 81}),
            ["spec.ports[0].name: Required value", "spec.ports[1].name: Required value"],
        ),
        (
            service({"name": "a", "port": 80}, {"name": "a", "port": 80}),
            [
                'spec.ports[1].name: Duplicate value: "a"',
                'spec.ports[1]: Duplicate value: {"Name":"","Protocol":"TCP","AppProtocol":null,"Port":80,'
                '"TargetPort":0,"NodePort":0}',
            ],
        ),
        (service({"name": "a", "port": 80}, {"name": "b", "port": 80, "protocol": "UDP"}), []),
        (
            service({"port": 0}),
            [
                f"spec.ports[0].port: Invalid value: 0: {RANGE}",
                f"spec.ports[0].targetPort: Invalid value: 0: {RANGE}",
            ],
        ),
        (
            service({"port": 80, "targetPort": "80"}),
            ['spec.ports[0].targetPort: Invalid value: "80": must contain at least one letter (a-z)'],
        ),
        (
            service({"port": 80, "nodePort": 30000}),
            ["spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'"],
        ),
        (service(clusterIP="x"), [f'spec.clusterIPs[0]: Invalid value: "x": {ADDRESS}']),
        (
            service(clusterIP="None", type="NodePort"),
            ["spec.clusterIPs[0]: Invalid value: \"None\": may not be set to 'None' for NodePort services"],
        ),
        (
            service(clusterIP="10.0.0.1", clusterIPs=["10.0.0.2"]),
            ['spec.clusterIPs: Invalid value: ["10.0.0.2"]: first value must match `clusterIP`'],
        ),
        (service(type="ExternalName"), ["spec.externalName: Required value"]),
        (
            service(loadBalancerClass="a.com/b"),
            ["spec.loadBalancerClass: Forbidden: may only be used when `type` is 'LoadBalancer'"],
        ),
        (
            service({"port": 80, "appProtocol": "a.com/h2"}, trafficDistribution="Near"),
            [
                'spec.trafficDistribution: Unsupported value: "Near": supported values: "PreferClose", '
                '"PreferSameZone", "PreferSameNode"'
            ],
        ),
        (
            service(sessionAffinity="ClientIP", sessionAffinityConfig={"clientIP": {"timeoutSeconds": 90000}}),
            [
                "spec.sessionAffinityConfig.clientIP.timeoutSeconds: Invalid value: 90000: must be greater than 0 and "
                "less than 86400"
            ],
        ),
        (service(type="ExternalName", externalName="a.example.com."), []),
        (
            service(type="ExternalName", externalName="A.b"),
            [f'spec.externalName: Invalid value: "A.b": {SUBDOMAIN}'],
        ),
        (
            service(type="ExternalName", externalName="a.b", clusterIP="10.0.0.1", ipFamilies=["IPv4"]),
            [
                "spec.clusterIPs: Forbidden: may not be set for ExternalName services",
                "spec.ipFamilies: Forbidden: may not be set for ExternalName services",
            ],
        ),
        (
            service({"port": 80, "targetPort": 99999}, clusterIP="None"),
            [f"spec.ports[0].targetPort: Invalid value: 99999: {RANGE}"],
        ),
        (
            service(type="LoadBalancer", loadBalancerClass="a b"),
            [f'spec.loadBalancerClass: Invalid value: "a b": name part {QUALIFIED}'],
        ),
        (
            service(clusterIP="10.0.0.1", ipFamilies=["IPv6", "IPv6", "IPv5"], ipFamilyPolicy="Some"),
            [
                'spec.ipFamilies[1]: Duplicate value: "IPv6"',
                'spec.ipFamilies[2]: Unsupported value: "IPv5": supported values: "IPv4", "IPv6"',
                'spec.ipFamilyPolicy: Unsupported value: "Some": supported values: "PreferDualStack", '
                '"RequireDualStack", "SingleStack"',
                'spec.clusterIPs[0]: Invalid value: "10.0.0.1": expected an IPv6 value as indicated by `ipFamilies[0]`',
            ],
        ),
        (
            service(clusterIPs=["10.0.0.1", "10.0.0.2"]),
            [
                'spec.clusterIPs: Invalid value: ["10.0.0.1","10.0.0.2"]: must be empty when `clusterIP` is not '
                "specified",
                'spec.clusterIPs: Invalid value: ["10.0.0.1","10.0.0.2"]: may specify no more than one IP for each IP '
                "family",
            ],
        ),
        (
            service(clusterIP="None", clusterIPs=["None", "10.0.0.2"]),
            ['spec.clusterIPs: Invalid value: ["None","10.0.0.2"]: \'None\' must be the first and only value'],
        ),
        (
            {"metadata": {"name": "s", "annotations": {RANGES: "10.0.0.0/8, x"}}, "spec": {"ports": [{"port": 80}]}},
            [
                f"metadata.annotations[{RANGES}]: Forbidden: may only be used when `type` is 'LoadBalancer'",
                f'metadata.annotations[{RANGES}]: Invalid value: "x": {NETWORK}',
            ],
        ),
        (service(externalIPs=["10.0.0.1"], externalTrafficPolicy="Local"), []),
        (
            service(externalTrafficPolicy="Local"),
            [
                'spec.externalTrafficPolicy: Invalid value: "Local": may only be set for externally-accessible '
                "services",
            ],
        ),
        (
            service(type="NodePort", externalTrafficPolicy="Local", healthCheckNodePort=30002),
            [
                "spec.healthCheckNodePort: Invalid value: 30002: may only be set when `type` is 'LoadBalancer' and "
                "`externalTrafficPolicy` is 'Local'"
            ],
        ),
        (
            service(
                {"name": "a", "port": 80, "nodePort": 30001},
                {"name": "b", "port": 80, "nodePort": 30001, "protocol": "UDP"},
                {"name": "c", "port": 81, "nodePort": 30001},
                type="NodePort",
            ),
            ["spec.ports[2].nodePort: Duplicate value: 30001"],
        ),
        (
            service(sessionAffinity="Node", externalIPs=["a"]),
            [
                'spec.sessionAffinity: Unsupported value: "Node": supported values: "ClientIP", "None"',
                f'spec.externalIPs[0]: Invalid value: "a": {ADDRESS}',
            ],
        ),
    ],
)
def test_service_validation_errors_match_upstream(document, expected):
    assert validation_errors("Service", document) == expected
