"""What may be said of a pod beyond its containers' basics, in upstream's words."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, container, created, deployment, pod, validation_errors

REQUIRED, PREFERRED = (f"{how}DuringSchedulingIgnoredDuringExecution" for how in ("required", "preferred"))
NODES, PODS = f"spec.affinity.nodeAffinity.{REQUIRED}", f"spec.affinity.podAntiAffinity.{PREFERRED}[0]"
ENV, SPREAD = "spec.containers[0].env[0].valueFrom", "spec.topologySpreadConstraints[0]"
SECURITY = "spec.containers[0].securityContext"
NOT_FOR_INIT = "Forbidden: may not be set for init containers without restartPolicy=Always"


def variable(**source):
    return pod(container(env=[{"name": "A", "valueFrom": source}]))


def nodes(*terms):
    return pod(affinity={"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": list(terms)}}})


def requirement(**fields):
    return nodes({"matchExpressions": [fields]})


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            variable(fieldRef={"fieldPath": "status.phase"}),
            [
                f'{ENV}.fieldRef.fieldPath: Unsupported value: "status.phase": supported values: "metadata.name", '
                '"metadata.namespace", "metadata.uid", "spec.nodeName", "spec.serviceAccountName", "status.hostIP", '
                '"status.hostIPs", "status.podIP", "status.podIPs"'
            ],
        ),
        (variable(fieldRef={"fieldPath": "metadata.labels['app']"}), []),
        (variable(resourceFieldRef={"resource": "limits.cpu"}), []),
        (variable(secretKeyRef={"name": "s"}), [f"{ENV}.secretKeyRef.key: Required value"]),
        (
            pod(container(envFrom=[{}, {"configMapRef": {}}])),
            [
                'spec.containers[0].envFrom: Invalid value: "": must specify one of: `configMapRef` or `secretRef`',
                "spec.containers[0].envFrom[1].configMapRef.name: Required value",
            ],
        ),
        (
            pod(initContainers=[container("i", lifecycle={}, readinessProbe={"tcpSocket": {"port": 1}})]),
            [
                f"spec.initContainers[0].lifecycle: {NOT_FOR_INIT}",
                f"spec.initContainers[0].readinessProbe: {NOT_FOR_INIT}",
            ],
        ),
        (pod(initContainers=[container("i", restartPolicy="Always", lifecycle={})]), []),
        (
            pod(container(lifecycle={"preStop": {}})),
            ["spec.containers[0].lifecycle.preStop: Required value: must specify a handler type"],
        ),
        (
            pod(container(ports=[{"containerPort": 80, "hostPort": 81}]), hostNetwork=True),
            [
                "spec.containers[0].ports[0].hostPort: Invalid value: 81: must match `containerPort` when "
                "`hostNetwork` is true"
            ],
        ),
        (nodes(), [f"{NODES}.nodeSelectorTerms: Required value: must have at least one node selector term"]),
        (
            requirement(key="a", operator="Is"),
            [
                f'{NODES}.nodeSelectorTerms[0].matchExpressions[0].operator: Invalid value: "Is": not a valid selector '
                "operator"
            ],
        ),
        (
            requirement(key="a", operator="In"),
            [
                f"{NODES}.nodeSelectorTerms[0].matchExpressions[0].values: Required value: must be specified when "
                "`operator` is 'In' or 'NotIn'"
            ],
        ),
        (
            pod(affinity={"podAntiAffinity": {PREFERRED: [{"podAffinityTerm": {"topologyKey": "zone"}}]}}),
            [f"{PODS}.weight: Invalid value: 0: must be in the range 1-100"],
        ),
        (
            pod(topologySpreadConstraints=[{"topologyKey": "zone", "whenUnsatisfiable": "Wait"}]),
            [
                f"{SPREAD}.maxSkew: Invalid value: 0: must be greater than zero",
                f'{SPREAD}.whenUnsatisfiable: Unsupported value: "Wait": supported values: "DoNotSchedule", '
                '"ScheduleAnyway"',
            ],
        ),
        (
            pod(dnsPolicy="None"),
            ["spec.dnsConfig: Required value: must provide `dnsConfig` when `dnsPolicy` is None"],
        ),
        (
            pod(dnsConfig={"nameservers": ["a"]}, hostAliases=[{"ip": "1.2.3"}]),
            [
                f'{path}: Invalid value: "{text}": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)'
                for path, text in (("spec.dnsConfig.nameservers[0]", "a"), ("spec.hostAliases[0].ip", "1.2.3"))
            ],
        ),
        (
            pod(securityContext={"runAsUser": -1, "seccompProfile": {"type": "Localhost"}}),
            [
                "spec.securityContext.runAsUser: Invalid value: -1: must be between 0 and 2147483647, inclusive",
                "spec.securityContext.seccompProfile.localhostProfile: Required value: must be set when seccomp type "
                "is Localhost",
            ],
        ),
        (
            pod(container(securityContext={"allowPrivilegeEscalation": False, "privileged": True})),
            [
                f'{SECURITY}: Invalid value: {{"allowPrivilegeEscalation":false,"privileged":true}}: cannot set '
                "`allowPrivilegeEscalation` to false and `privileged` to true"
            ],
        ),
        (pod(schedulingGates=[{"name": "a"}] * 2), ['spec.schedulingGates[1]: Duplicate value: "a"']),
    ],
)
def test_pod_spec_validation_errors_match_upstream(document, expected):
    assert validation_errors("Pod", document) == expected


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (
            {"hostnameOverride": "A_b", "hostNetwork": True, "setHostnameAsFQDN": True},
            [
                "hostnameOverride: Forbidden: may not be specified when setHostnameAsFQDN is true",
                "hostnameOverride: Forbidden: may not be specified when hostNetwork is true",
                'hostnameOverride: Invalid value: "A_b": a lowercase RFC 1123 subdomain must consist '
                "of lower case alphanumeric characters, '-' or '.', and must start and end with an "
                "alphanumeric character",
            ],
        ),
        (
            {"hostnameOverride": "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"},
            ["hostnameOverride: Too long: may not be more than 64 bytes"],
        ),
        (
            {"runtimeClassName": ""},
            [
                'runtimeClassName: Invalid value: "": a lowercase RFC 1123 subdomain must consist of '
                "lower case alphanumeric characters, '-' or '.', and must start and end with an "
                "alphanumeric character"
            ],
        ),
        (
            {"overhead": {"cpus": "1"}},
            [
                'overhead.limits[cpus]: Invalid value: "cpus": must be a standard resource type or fully qualified',
                'overhead.limits[cpus]: Invalid value: "cpus": must be a standard resource for containers',
            ],
        ),
        (
            {
                "resourceClaims": [
                    {"name": "a"},
                    {"name": "a", "resourceClaimName": "A"},
                    {"resourceClaimName": "a", "resourceClaimTemplateName": "b"},
                ]
            },
            [
                'resourceClaims[0]: Invalid value: {"name":"a"}: must specify one of: '
                "`resourceClaimName`, `resourceClaimTemplateName`",
                'resourceClaims[1].name: Duplicate value: "a"',
                'resourceClaims[1].resourceClaimName: Invalid value: "A": a lowercase RFC 1123 '
                "subdomain must consist of lower case alphanumeric characters, '-' or '.', and must "
                "start and end with an alphanumeric character",
                "resourceClaims[2].name: Required value",
                "resourceClaims[2]: Invalid value: "
                '{"resourceClaimName":"a","resourceClaimTemplateName":"b","name":""}: at most one of '
                "`resourceClaimName` or `resourceClaimTemplateName` may be specified",
            ],
        ),
        (
            {"resources": {"limits": {"ephemeral-storage": "1"}, "claims": [{"name": "a"}]}},
            [
                "resources.claims: Forbidden: claims may not be set for Resources at pod-level",
                'resources.limits[ephemeral-storage]: Unsupported value: "ephemeral-storage"',
                'resources.claims[0]: Not found: "a": must be one of the names in '
                "pod.spec.resourceClaims which is empty",
            ],
        ),
        (
            {"resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}},
            ['resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1'],
        ),
        (
            {"dnsConfig": {"searches": ["a_b.c", ".", "a b"], "options": [{}]}},
            [
                'dnsConfig.searches[2]: Invalid value: "a b": a lowercase RFC 1123 subdomain must '
                "consist of lower case alphanumeric characters, '_', '-' or '.', and must start and "
                "end with an alphanumeric character",
                "dnsConfig.options[0]: Required value: must not be empty",
            ],
        ),
        (
            {"dnsPolicy": "None", "dnsConfig": {}},
            [
                "dnsConfig.nameservers: Required value: must provide at least one DNS nameserver "
                "when `dnsPolicy` is None"
            ],
        ),
        (
            {"tolerations": [{"key": "a", "operator": "Lt", "value": "1"}]},
            ['tolerations[0].operator: Unsupported value: "Lt"'],
        ),
        (
            {"tolerations": [{"key": "a", "value": "b c", "tolerationSeconds": 5}]},
            [
                "tolerations[0].effect: Invalid value: \"\": effect must be 'NoExecute' when "
                "`tolerationSeconds` is set",
                'tolerations[0].operator: Invalid value: "b c": a valid label must be an empty '
                "string or consist of alphanumeric characters, '-', '_' or '.', and must start and "
                "end with an alphanumeric character",
            ],
        ),
        (
            {
                "hostNetwork": True,
                "initContainers": [{"name": "i", "image": "a", "ports": [{"containerPort": 80, "hostPort": 81}]}],
            },
            [],
        ),
        (
            {
                "initContainers": [
                    {
                        "name": "i",
                        "image": "a",
                        "restartPolicy": "Never",
                        "resizePolicy": [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}],
                    }
                ]
            },
            [
                'initContainers[0].resizePolicy[0].restartPolicy: Invalid value: "RestartContainer": '
                "must not be set to 'RestartContainer' for non-sidecar initContainers"
            ],
        ),
        (
            {
                "initContainers": [
                    {
                        "name": "i",
                        "image": "a",
                        "restartPolicy": "Always",
                        "lifecycle": {"preStop": {"sleep": {"seconds": 99}}},
                    }
                ]
            },
            [
                "initContainers[0].lifecycle.preStop.sleep: Invalid value: 99: must be non-negative "
                "and less than terminationGracePeriodSeconds (30)"
            ],
        ),
        (
            {
                "restartPolicy": "Never",
                "containers": [
                    {
                        "name": "c",
                        "image": "a",
                        "resizePolicy": [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}],
                    }
                ],
            },
            [
                'containers[0].resizePolicy: Invalid value: "RestartContainer": must be '
                "'NotRequired' when pod `restartPolicy` is 'Never'"
            ],
        ),
    ],
)
def test_invalid_pod_level_fields_are_reported(spec, expected):
    found = validation_errors("Pod", pod(**spec))
    assert briefly(found, "spec.") == expected


def test_volume_and_env_sources_get_defaults():
    amount = {"resourceFieldRef": {"resource": "limits.cpu"}}
    claim = {"volumeClaimTemplate": {"spec": {"resources": {}}}}
    document = pod(container(env=[{"name": "A", "valueFrom": amount}]), volumes=[{"name": "v", "ephemeral": claim}])
    spec = created("Pod", document)["spec"]
    assert spec["containers"][0]["env"][0]["valueFrom"]["resourceFieldRef"]["divisor"] == "0"
    assert spec["volumes"][0]["ephemeral"]["volumeClaimTemplate"]["spec"]["volumeMode"] == "Filesystem"


def test_host_ports_are_defaulted_for_pods_but_not_templates():
    ports = container(ports=[{"containerPort": 80}])
    assert created("Pod", pod(ports, hostNetwork=True))["spec"]["containers"][0]["ports"][0]["hostPort"] == 80
    template = {"spec": {"hostNetwork": True, "containers": [ports]}}
    made = created("Deployment", deployment(template=template))
    assert "hostPort" not in made["spec"]["template"]["spec"]["containers"][0]["ports"][0]


def test_templates_have_no_ephemeral_containers():
    debugger = {**container(), "name": "debugger"}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container()]}}
    template["spec"]["ephemeralContainers"] = [debugger]
    assert validation_errors("Deployment", deployment(template=template)) == [
        "spec.template.spec.ephemeralContainers: Forbidden: ephemeral containers not allowed in pod template"
    ]
