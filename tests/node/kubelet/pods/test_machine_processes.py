"""Which containers on a node of `kind` could enter the machine's processes. tests/e2e/test_from_kind.py runs one."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.node.kubelet.pods.container_setup import create_container
from minik8s.node.kubelet.pods.machine_processes import WITHOUT_PTRACE, can_enter
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from minik8s.node.runtime.engines.oci.spec import HostFeatures, granted_capabilities
from minik8s.wire.cri.api_pb2 import ContainerConfig, Mount, PodSandboxConfig
from tests.node.kubelet.factories import api_pod


def container(ability: str, source: str = "") -> ContainerConfig:
    config = ContainerConfig(mounts=[Mount(host_path=source)])
    config.linux.security_context.privileged = ability == "privileged"
    if ability != "privileged":
        config.linux.security_context.capabilities.add_capabilities.append(ability)
    return config


@pytest.mark.parametrize(
    ("ability", "expected"), [("privileged", True), ("cap_sys_ptrace", True), ("ALL", True), ("SYS_ADMIN", False)]
)
def test_only_a_container_that_may_trace_can_enter_the_processes_that_it_sees(ability: str, expected: bool) -> None:
    assert can_enter(api_pod(hostPID=True), container(ability)) == expected
    assert not can_enter(api_pod(), container(ability))


@pytest.mark.parametrize(
    ("source", "expected"), [("/proc/", True), ("/", True), ("/proc/1/ns", True), ("/proc/sys", False), ("/sys", False)]
)
def test_mount_of_the_machines_proc_shows_its_processes(source: str, expected: bool) -> None:
    assert can_enter(api_pod(), container("privileged", source)) == expected


@pytest.mark.parametrize("ability", ["privileged", "ALL"])
def test_runtime_takes_away_only_tracing(ability: str) -> None:
    host = HostFeatures("x86_64", ["CAP_SYS_ADMIN", "CAP_SYS_PTRACE"], 0)
    config = container(ability)
    assert granted_capabilities(config, host) == host.capabilities
    config.annotations[WITHOUT_PTRACE] = "true"
    assert granted_capabilities(config, host) == ["CAP_SYS_ADMIN"]


@pytest.mark.parametrize(("is_of_kind", "has_host_pid"), [(True, True), (True, False), (False, True)])
def test_only_a_container_that_could_enter_the_machine_from_a_node_of_kind_loses_tracing(
    is_of_kind: bool, has_host_pid: bool
) -> None:
    node = Mock(files=Mock(isolation=NodeIsolation() if is_of_kind else None), cri=AsyncMock(), log_bytes_max=0)
    pod, config = api_pod(hostPID=has_host_pid), container("privileged")
    asyncio.run(create_container(node, pod, pod.spec.containers[0], "sandbox", config, PodSandboxConfig()))
    assert (WITHOUT_PTRACE in config.annotations) == node.warn.called == (is_of_kind and has_host_pid)
