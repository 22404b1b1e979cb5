"""What authors of pods and templates are warned of, in upstream's words."""

import pytest

from tests.control.apiserver.resources.kinds import container, created, deployment, pod, warnings

ENV = [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}, {"name": "A", "value": "$(A)3"}]
HIDES = 'env[1]: hides previous definition of "A", which may be dropped when using apply'
PORTS = [{"containerPort": 80}, {"containerPort": 80, "protocol": "UDP"}, {"containerPort": 80}]
FRACTION = 'fractional byte value "100m" is invalid, must be an integer'
NO_POD = "labelSelector: a null labelSelector results in matching no pod"
SPREAD = {"maxSkew": 1, "topologyKey": "failure-domain.beta.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
TERM = {"matchExpressions": [{"key": "beta.kubernetes.io/os", "operator": "Exists"}]}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (pod(), []),
        (
            pod(metadata={"name": "a.b"}),
            [
                "metadata.name: this is used in the Pod's hostname, which can result in surprising behavior; a DNS "
                "label is recommended: [must not contain dots]"
            ],
        ),
        (pod(container(env=ENV)), [f"spec.containers[0].{HIDES}"]),
        (
            pod(container(ports=PORTS)),
            ["spec.containers[0].ports[2]: duplicate port definition with spec.containers[0].ports[0]"],
        ),
        (
            pod(
                container(ports=[{"containerPort": 80, "name": "web"}]),
                container("d", ports=[{"containerPort": 80, "hostPort": 80}, {"containerPort": 81, "name": "web"}]),
            ),
            [
                "spec.containers[1].ports[0]: overlapping port definition with spec.containers[0].ports[0]",
                'spec.containers[1].ports[1]: duplicate port name "web" with spec.containers[0].ports[0], services and '
                "probes that select ports by name will use spec.containers[0].ports[0]",
            ],
        ),
        (
            pod(container(resources={"limits": {"memory": "100m", "cpu": "100m"}})),
            [f"spec.containers[0].resources.{name}[memory]: {FRACTION}" for name in ("limits", "requests")],
        ),
        (
            pod(nodeSelector={"beta.kubernetes.io/os": "linux"}),
            [
                'spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead',
            ],
        ),
        (
            pod(topologySpreadConstraints=[SPREAD]),
            [
                "spec.topologySpreadConstraints[0].topologyKey: failure-domain.beta.kubernetes.io/zone is deprecated "
                'since v1.17; use "topology.kubernetes.io/zone" instead',
                f"spec.topologySpreadConstraints[0].{NO_POD}",
            ],
        ),
        (
            pod(
                affinity={
                    "nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [TERM]}},
                    "podAntiAffinity": {REQUIRED: [{"topologyKey": "kubernetes.io/hostname"}]},
                }
            ),
            [
                f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms[0].matchExpressions[0].key: "
                'beta.kubernetes.io/os is deprecated since v1.14; use "kubernetes.io/os" instead',
                f"spec.affinity.podAntiAffinity.{REQUIRED}[0].{NO_POD}",
            ],
        ),
        (
            pod(imagePullSecrets=[{"name": "a"}, {"name": "a"}], volumes=[{"name": "v", "gitRepo": {}}]),
            [
                "spec.volumes[0].gitRepo: deprecated in v1.11, and disabled by default in v1.33+",
                'spec.imagePullSecrets[1].name: duplicate name "a"',
            ],
        ),
    ],
)
def test_pod_create_warns_about_problems_such_as_dotted_names_and_duplicate_env_vars(document, expected):
    assert warnings("Pod", document) == expected


PATHS = ["a/b", "a", "a-b", "a/b/"]
FILES = [{"key": "a", "path": "a"}, {"key": "b", "path": "a/b"}]


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            pod(volumes=[{"name": "v", "configMap": {"name": "m", "items": FILES}}]),
            ['volume "v" (ConfigMap "m"): overlapping paths: "a/b" with "a"'],
        ),
        (
            pod(volumes=[{"name": "v", "projected": {"sources": [{"secret": {"name": "s", "items": FILES[:1]}}, {}]}}]),
            ['volume "v" (Projected) has no sources provided'],
        ),
        (
            pod(
                volumes=[
                    {
                        "name": "v",
                        "projected": {
                            "sources": [
                                {"secret": {"name": "s", "items": FILES[:1]}},
                                {"serviceAccountToken": {"path": "a/t"}},
                            ]
                        },
                    }
                ]
            ),
            ['volume "v" (Projected): overlapping paths: "a/t" (ServiceAccountToken) with "a" (Secret "s")'],
        ),
        (
            pod(volumes=[{"name": "v", "secret": {"items": [{"key": "a", "path": path} for path in PATHS]}}]),
            [
                f'volume "v" (Secret ""): overlapping paths: {clash}'
                for clash in ('"a" with "a/b"', '"a/b" with "a/b"', '"a/b" with "a"')
            ],
        ),
        (
            pod(container(ports=[{"containerPort": 80, "hostIP": "10.0.0.1"}])),
            [
                "spec.containers[0].ports[0]: hostIP set without hostPort: {Name: HostPort:0 ContainerPort:80 "
                "Protocol:TCP HostIP:10.0.0.1}"
            ],
        ),
        (
            pod(nodeSelector={"node-role.kubernetes.io/master": ""}),
            ['spec.nodeSelector[node-role.kubernetes.io/master]: use "node-role.kubernetes.io/control-plane" instead'],
        ),
        (
            pod(hostAliases=[{"ip": "FD00::0:1"}]),
            [
                'spec.hostAliases[0].ip: IPv6 address "FD00::0:1" should be in RFC 5952 canonical format ("fd00::1")',
            ],
        ),
    ],
)
def test_overlapping_or_noncanonical_pod_fields_cause_warnings(document, expected):
    assert warnings("Pod", document) == expected


def test_profile_annotations_in_templates_cause_warnings():
    key = "container.apparmor.security.beta.kubernetes.io/c"
    metadata = {"labels": {"app": "web"}, "annotations": {key: "unconfined"}}
    document = deployment(template={"metadata": metadata, "spec": {"containers": [container()]}})
    why = 'deprecated since v1.30; use the "appArmorProfile" field instead'
    assert warnings("Deployment", document) == [f"spec.template.metadata.annotations[{key}]: {why}"]


def test_pod_updates_cause_no_warnings():
    document = pod(container(env=ENV))
    assert warnings("Pod", document, old=created("Pod", pod())) == []


def test_templates_cause_warnings_on_create_and_spec_change():
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container(env=ENV)]}}
    document = deployment(template=template)
    expected = [f"spec.template.spec.containers[0].{HIDES}"]
    assert warnings("Deployment", document) == expected
    assert warnings("Deployment", document, old=created("Deployment", document)) == []
    assert warnings("Deployment", document, old=created("Deployment", deployment())) == expected
