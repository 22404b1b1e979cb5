"""What the standards baseline and restricted forbid."""

import copy

import pytest

from minik8s.control.apiserver.admission.pod_security_standards import LATEST, find_pod_violations

GOOD = {
    "securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}},
    "containers": [
        {
            "name": "a",
            "image": "i",
            "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        }
    ],
}


def good(context=None, pod_context=None, **container):
    """A spec that is good at every level, but for what is said."""
    spec = copy.deepcopy(GOOD)
    spec["securityContext"] |= pod_context or {}
    spec["containers"][0] |= container
    spec["containers"][0]["securityContext"] |= context or {}
    return spec


def violations_of(level, spec, annotations=None, minor=LATEST):
    return [
        f"{reason} ({detail})" if detail else reason
        for reason, detail in find_pod_violations(level, minor, annotations or {}, spec)
    ]


@pytest.mark.parametrize(
    ("spec", "why"),
    [
        (GOOD | {"hostNetwork": True, "hostIPC": True}, "host namespaces (hostNetwork=true, hostIPC=true)"),
        (good({"privileged": True}), 'privileged (container "a" must not set securityContext.privileged=true)'),
        (
            good({"capabilities": {"drop": ["ALL"], "add": ["NET_ADMIN", "KILL"]}}),
            'non-default capabilities (container "a" must not include "NET_ADMIN" in securityContext.capabilities.add)',
        ),
        (GOOD | {"volumes": [{"name": "v", "hostPath": {}}]}, 'hostPath volumes (volume "v")'),
        (good(ports=[{"hostPort": 80}]), 'hostPort (container "a" uses hostPort 80)'),
        (
            good(livenessProbe={"httpGet": {"host": "b.c"}}),
            'probe or lifecycle host (container "a" uses probe or lifecycle host "b.c")',
        ),
        (
            good({"procMount": "Unmasked"}),
            'procMount (container "a" must not set securityContext.procMount to "Unmasked")',
        ),
        (
            good({"seLinuxOptions": {"type": "x", "user": "u"}}, {"seLinuxOptions": {"role": "r"}}),
            'seLinuxOptions (pod and container "a" set forbidden securityContext.seLinuxOptions: type "x"; '
            "user may not be set; role may not be set)",
        ),
        (
            good({"seccompProfile": {"type": "Unconfined"}}),
            'seccompProfile (container "a" must not set securityContext.seccompProfile.type to "Unconfined")',
        ),
        (good(pod_context={"sysctls": [{"name": "a.b"}, {"name": "net.ipv4.tcp_rmem"}]}), "forbidden sysctls (a.b)"),
        (
            good(pod_context={"windowsOptions": {"hostProcess": True}}),
            "hostProcess (pod must not set securityContext.windowsOptions.hostProcess=true)",
        ),
        (
            good({"appArmorProfile": {"type": "Unconfined"}}),
            'forbidden AppArmor profile (container "a" must not set AppArmor profile type to "Unconfined")',
        ),
    ],
)
def test_baseline_forbids_host_access(spec, why):
    assert violations_of("baseline", spec) == [why]
    assert violations_of("privileged", spec) == []


@pytest.mark.parametrize(
    ("spec", "why"),
    [
        (
            good({"allowPrivilegeEscalation": None}),
            'allowPrivilegeEscalation != false (container "a" must set securityContext.allowPrivilegeEscalation=false)',
        ),
        (
            good({"capabilities": {"add": ["SYS_TIME", "NET_BIND_SERVICE"]}}),
            'unrestricted capabilities (container "a" must set securityContext.capabilities.drop=["ALL"]; '
            'container "a" must not include "SYS_TIME" in securityContext.capabilities.add)',
        ),
        (
            GOOD
            | {"volumes": [{"name": "v", "hostPath": {}}, {"name": "w", "nfs": {}}, {"name": "x", "emptyDir": {}}]},
            'restricted volume types (volumes "v", "w" use restricted volume types "hostPath", "nfs")',
        ),
        (
            good(pod_context={"runAsNonRoot": None}),
            'runAsNonRoot != true (pod or container "a" must set securityContext.runAsNonRoot=true)',
        ),
        (
            good({"runAsNonRoot": False}),
            'runAsNonRoot != true (container "a" must not set securityContext.runAsNonRoot=false)',
        ),
        (good({"runAsUser": 0}, {"runAsUser": 0}), 'runAsUser=0 (pod and container "a" must not set runAsUser=0)'),
        (
            good(pod_context={"seccompProfile": None}),
            'seccompProfile (pod or container "a" must set securityContext.seccompProfile.type to '
            '"RuntimeDefault" or "Localhost")',
        ),
    ],
)
def test_restricted_requires_dropping_privileges(spec, why):
    assert violations_of("restricted", GOOD) == []
    assert violations_of("restricted", spec) == [why]


@pytest.mark.parametrize(
    ("level", "minor", "spec", "count"),
    [
        ("baseline", 26, good(pod_context={"sysctls": [{"name": "net.ipv4.ip_local_reserved_ports"}]}), 1),
        ("baseline", 27, good(pod_context={"sysctls": [{"name": "net.ipv4.ip_local_reserved_ports"}]}), 0),
        ("baseline", 33, good(livenessProbe={"httpGet": {"host": "b.c"}}), 0),
        ("baseline", 99, good(livenessProbe={"httpGet": {"host": "b.c"}}), 1),
        ("restricted", 34, good({"runAsUser": 0}) | {"hostUsers": False}, 1),
        ("restricted", 35, good({"runAsUser": 0}) | {"hostUsers": False}, 0),
        ("restricted", 24, good({"allowPrivilegeEscalation": None}) | {"os": {"name": "windows"}}, 1),
        ("restricted", 25, good({"allowPrivilegeEscalation": None}) | {"os": {"name": "windows"}}, 0),
        ("restricted", 7, good({"allowPrivilegeEscalation": None}), 0),
    ],
)
def test_checks_depend_on_the_pinned_pod_security_version(level, minor, spec, count):
    assert len(violations_of(level, spec, minor=minor)) == count


def test_privileged_init_and_ephemeral_containers_violate_baseline():
    spec = GOOD | {
        "initContainers": [{"name": "i", "securityContext": {"privileged": True}}],
        "ephemeralContainers": [{"name": "e", "securityContext": {"privileged": True}}],
    }
    assert violations_of("baseline", spec) == [
        'privileged (containers "i", "e" must not set securityContext.privileged=true)'
    ]


def test_restricted_allows_image_volumes():
    assert violations_of("restricted", GOOD | {"volumes": [{"name": "v", "image": {"reference": "model:1"}}]}) == []
