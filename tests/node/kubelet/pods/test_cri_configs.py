"""What the runtime is asked for: all that was decided about a container is in the request."""

import json
from pathlib import Path

import pytest

from minik8s.node.kubelet.pods.cri_configs import container_config, log_directory, sandbox_config
from minik8s.node.kubelet.pods.pod_directories import log_directories
from minik8s.node.kubelet.spec.resources import HostResources
from minik8s.node.kubelet.volumes import volumes
from minik8s.node.runtime.shutdown import SIDECAR_INDEX
from minik8s.wire.cri.api_pb2 import ContainerConfig, DNSConfig, NamespaceMode, PortMapping
from tests.node.kubelet.factories import api_pod


def asked(home: Path, host: HostResources | None = None, **mount: object) -> ContainerConfig:
    """For a container with one volume."""
    container = {"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/v", **mount}]}
    pod = api_pod(containers=[container], volumes=[{"name": "v", "emptyDir": {}}])
    only = pod.spec.containers[0]
    mounts = volumes.container_mounts(home, pod, only, {}, has_recursive_readonly=True)
    return container_config(pod, only, 0, {}, mounts, profiles=home, host=host or HostResources())


@pytest.mark.parametrize(
    ("mount", "expected"),
    [
        ({}, (0, False, False)),
        ({"readOnly": True}, (0, True, False)),
        ({"mountPropagation": "HostToContainer"}, (1, False, False)),
        ({"mountPropagation": "Bidirectional"}, (2, False, False)),
        ({"readOnly": True, "recursiveReadOnly": "Enabled"}, (0, True, True)),
    ],
)
def test_mounts_have_propagation_and_read_only_settings(tmp_path, mount, expected):
    found = asked(tmp_path, **mount).mounts[0]
    assert (found.propagation, found.readonly, found.recursive_read_only) == expected


def test_container_config_has_its_oom_settings(tmp_path):
    found = asked(tmp_path, HostResources(has_unified_cgroups=True)).linux.resources
    assert (found.oom_score_adj, dict(found.unified)) == (1000, {"memory.oom.group": "1"})


def test_log_directory_of_a_pod_with_the_longest_name_can_be_created_and_found(tmp_path):
    pod = api_pod()
    pod.metadata.name = "n" * 253
    directory = log_directory(tmp_path / "logs", pod)
    directory.mkdir(parents=True)
    assert log_directories(tmp_path) == {"u1": directory}


def config_of(pod, **options) -> ContainerConfig:
    return container_config(
        pod, pod.spec.containers[0], 2, {"A": "a", "EMPTY": ""}, [], profiles=Path(), host=HostResources(), **options
    )


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"command": ["$(A)", ""]}, {"command": ["a", ""]}),
        ({"args": ["$(A)", "$(EMPTY)"]}, {"args": ["a", ""]}),
        ({"workingDir": "/w"}, {"working_dir": "/w"}),
        ({"stdin": True}, {"stdin": True}),
        ({"stdinOnce": True}, {"stdin_once": True}),
        ({"tty": True}, {"tty": True}),
    ],
)
def test_each_field_of_the_process_reaches_the_runtime_and_changes_no_other(fields, expected):
    plain = config_of(api_pod(containers=[{"name": "c"}]))
    plain.MergeFrom(ContainerConfig(**expected))
    assert config_of(api_pod(containers=[{"name": "c"} | fields])) == plain


@pytest.mark.parametrize(("grace_s", "text"), [(None, "30"), (0, "0"), (5, "5")])
def test_runtime_learns_the_grace_period(grace_s, text):
    annotations = config_of(api_pod(terminationGracePeriodSeconds=grace_s)).annotations
    assert annotations["io.kubernetes.pod.terminationGracePeriod"] == text


def test_runtime_learns_the_pre_stop_hook_and_the_ports_that_it_can_name():
    hook = {"httpGet": {"port": "web", "path": "/save"}}
    ports = [{"name": "web", "containerPort": 80}]
    annotations = config_of(
        api_pod(containers=[{"name": "c", "lifecycle": {"preStop": hook}, "ports": ports}])
    ).annotations
    assert json.loads(annotations["io.kubernetes.container.preStopHandler"]) == hook
    assert json.loads(annotations["io.kubernetes.container.ports"]) == ports


def test_runtime_learns_the_order_of_sidecars():
    sidecar = {"restartPolicy": "Always"}
    pod = api_pod(initContainers=[{"name": "a"} | sidecar, {"name": "once"}, {"name": "b"} | sidecar])
    configs = [
        container_config(pod, container, 0, {}, [], profiles=Path(), host=HostResources())
        for container in (*pod.spec.initContainers, *pod.spec.containers)
    ]
    assert [config.annotations.get(SIDECAR_INDEX) for config in configs] == ["0", None, "2", None]


def test_container_gets_its_target_its_own_log_empty_variables_and_each_device_once():
    config = config_of(api_pod(), target_id="d0", cdi_devices=["b", "a", "b"])
    namespaces = config.linux.security_context.namespace_options
    assert (namespaces.pid, namespaces.target_id, config.log_path) == (NamespaceMode.TARGET, "d0", "c/2.log")
    assert [each.key for each in config.envs] == ["A", "EMPTY"]
    assert [each.name for each in config.CDI_devices] == ["b", "a"]


def test_sandbox_has_the_host_ports_of_all_containers_and_an_identity_that_no_label_replaces():
    port = {"containerPort": 53, "hostPort": 5353}
    pod = api_pod(
        containers=[
            {"name": "c", "ports": [port, {"containerPort": 80, "hostPort": 0}]},
            {"name": "d", "ports": [port | {"protocol": "UDP", "hostIP": "10.0.0.1"}]},
        ]
    )
    pod.metadata.labels = {"app": "web", "io.kubernetes.pod.uid": "other"}
    config = sandbox_config(pod, 0, None, hostname="web", dns_config=DNSConfig())
    assert list(config.port_mappings) == [
        PortMapping(protocol="TCP", container_port=53, host_port=5353),
        PortMapping(protocol="UDP", container_port=53, host_port=5353, host_ip="10.0.0.1"),
    ]
    assert (config.labels["app"], config.labels["io.kubernetes.pod.uid"]) == ("web", "u1")
