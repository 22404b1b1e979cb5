"""Pods whose programs do not run."""

import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Pod
from minik8s.api.meta_v1 import OwnerReference
from minik8s.node.kubelet.pods.simulated_pods import simulated_pod
from minik8s.node.runtime.engines.fake.behaviour import RESTART_POLICY, FakeBehaviour, behaviour_from_annotations
from tests.node.kubelet.factories import api_pod

PROBE = {"httpGet": {"port": 80}}


@pytest.mark.parametrize("is_short", [False, True])
def test_simulated_pod_drops_lifecycle_hooks_and_real_probe_handlers(is_short):
    container = {"name": "c", "livenessProbe": PROBE, "readinessProbe": PROBE, "startupProbe": PROBE}
    hooked = container | {"name": "d", "lifecycle": {"preStop": {"exec": {"command": ["x"]}}}}
    pod = simulated_pod(
        api_pod(containers=[container, hooked], initContainers=[container | {"name": "i"}]), is_short=is_short
    )
    for each in (*pod.spec.containers, *pod.spec.initContainers):
        assert not (each.livenessProbe or each.lifecycle)
        for probe in (each.readinessProbe, each.startupProbe):
            assert probe is None if is_short else not (probe.httpGet or probe.initialDelaySeconds)


def test_containers_become_ready_after_the_annotated_time():
    pod = api_pod(containers=[{"name": "c"}, {"name": "d"}])
    pod.metadata.annotations = {
        "fake.minik8s.io/ready-after-seconds": "5",
        "d.fake.minik8s.io/ready-after-seconds": "60",
    }
    probes = [each.readinessProbe for each in simulated_pod(pod).spec.containers]
    assert [probe.initialDelaySeconds for probe in probes] == [5, 60]


def test_pods_can_ignore_missing_secrets():
    volumes = [
        {"name": "tls", "secret": {"secretName": "made-by-a-job"}},
        {"name": "all", "projected": {"sources": [{"configMap": {"name": "a"}}]}},
    ]
    env = [{"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "made", "key": "p"}}}]
    container = {"name": "c", "env": env, "envFrom": [{"configMapRef": {"name": "a"}}]}
    pod = api_pod(containers=[container], volumes=volumes)
    assert simulated_pod(pod).spec.volumes[0].secret.optional is None
    assert simulated_pod(pod, missing="ignore").spec.volumes[0].secret.optional
    pod.metadata.annotations = {"fake.minik8s.io/missing": "ignore"}
    spec = simulated_pod(pod).spec
    (variable,), (source,) = spec.containers[0].env, spec.containers[0].envFrom
    assert spec.volumes[0].secret.optional and spec.volumes[1].projected.sources[0].configMap.optional
    assert variable.valueFrom.secretKeyRef.optional and source.configMapRef.optional


def test_completion_never_keeps_app_containers_running_except_in_job_pods():
    def part(pod: Pod, name: str) -> FakeBehaviour:
        return behaviour_from_annotations(
            name, 0, {RESTART_POLICY: "OnFailure"}, simulated_pod(pod, completion="never").metadata.annotations
        )

    pod = api_pod(restart="OnFailure", initContainers=[{"name": "init"}])
    assert (part(pod, "c").runs_s, part(pod, "init").runs_s) == (None, 0)
    owned = replace(pod, metadata=replace(pod.metadata, ownerReferences=[OwnerReference("batch/v1", "Job", "j", "u")]))
    assert part(owned, "c").runs_s == 0


def test_simulated_pod_replaces_csi_and_nfs_volumes_with_empty_dir_but_keeps_pvcs():
    volumes = [{"name": "a", "csi": {"driver": "d"}}, {"name": "b", "nfs": {"server": "s", "path": "/"}}]
    assert all(each.emptyDir for each in simulated_pod(api_pod(volumes=volumes)).spec.volumes)
    [kept] = simulated_pod(api_pod(volumes=[{"name": "c", "persistentVolumeClaim": {"claimName": "c"}}])).spec.volumes
    assert kept.persistentVolumeClaim


def test_pod_that_ignores_missing_objects_waits_for_no_signer():
    certificate = {"podCertificate": {"signerName": "shop.example/pods", "keyType": "ED25519", "keyPath": "key"}}
    pod = api_pod(volumes=[{"name": "identity", "projected": {"sources": [certificate]}}])
    assert simulated_pod(pod).spec.volumes[0].projected.sources
    assert not simulated_pod(pod, missing="ignore").spec.volumes[0].projected.sources
