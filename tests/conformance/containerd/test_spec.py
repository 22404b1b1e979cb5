"""The `config.json` we make of a request is the one that a stock containerd makes of it."""

import asyncio
import json
import shutil
import tempfile
from pathlib import Path
from typing import Any

import pytest

from minik8s.wire.cri import api_pb2 as cri
from tests.conformance.containerd.daemon import needs_containerd, running_containerd
from tests.conformance.containerd.ours import running_oci
from tests.node.runtime.process import Runtime

pytestmark = [pytest.mark.long, needs_containerd]

PROCESSES = cri.NamespaceOption(pid=cri.NamespaceMode.CONTAINER)
CONTAINERS = {
    "plain": {},
    "terminal": {"tty": True, "working_dir": "/tmp", "env": {"PATH": "/bin:/sbin", "A": "b"}},
    "limited": {
        "linux": cri.LinuxContainerConfig(
            resources=cri.LinuxContainerResources(
                cpu_shares=102, cpu_quota=50_000, cpu_period=100_000, memory_limit_in_bytes=64 << 20, cpuset_cpus="0"
            ),
            security_context=cri.LinuxContainerSecurityContext(
                namespace_options=PROCESSES,
                capabilities=cri.Capability(add_capabilities=["SYS_PTRACE"], drop_capabilities=["MKNOD"]),
                run_as_user=cri.Int64Value(value=1000),
                run_as_group=cri.Int64Value(value=1000),
                supplemental_groups=[5, 6],
                no_new_privs=True,
                readonly_rootfs=True,
                masked_paths=["/proc/kcore"],
                readonly_paths=["/proc/bus"],
                seccomp=cri.SecurityProfile(profile_type=cri.SecurityProfile.RuntimeDefault),
            ),
        )
    },
    "privileged": {
        "linux": cri.LinuxContainerConfig(
            security_context=cri.LinuxContainerSecurityContext(namespace_options=PROCESSES, privileged=True)
        )
    },
}
WITHDRAWN = {"io_uring_enter", "io_uring_register", "io_uring_setup"}  # by containerd 2.0


def test_oci_config_json_matches_containerd():
    stock = asyncio.run(specs(running_containerd, "state/io.containerd.runtime.v2.task/k8s.io"))
    ours = asyncio.run(specs(running_oci, "root/containers"))
    for name in CONTAINERS:
        stock_calls, our_calls = (calls(spec[name]["linux"].pop("seccomp", {})) for spec in (stock, ours))
        assert ours[name] == stock[name]
        assert stock_calls - WITHDRAWN <= our_calls  # Those of newer kernels, too.
        assert "keyctl" not in our_calls
        assert bool(our_calls) is (name == "limited")


async def specs(running: Any, bundles: str) -> dict[str, Any]:
    """What a runtime made of each container, comparable."""
    home = Path(tempfile.mkdtemp(prefix="m8s-"))
    try:
        async with asyncio.timeout(120), running(home) as runtime:
            return {name: await spec_of(runtime, name, home / bundles) for name in CONTAINERS}
    finally:
        shutil.rmtree(home, ignore_errors=True)


async def spec_of(runtime: Runtime, name: str, bundles: Path) -> Any:
    pod = runtime.sandbox_config(name)
    pod.linux.security_context.privileged = name == "privileged"
    sandbox = await runtime.client.run_sandbox(pod)
    container = await runtime.launch(sandbox, pod, "m", "sleep", "1000", **CONTAINERS[name])
    return comparable(json.loads((bundles / container / "config.json").read_text()))


def comparable(spec: dict[str, Any]) -> Any:
    """Without what is each runtime's own: versions, annotations, places on the host."""
    for part in ("ociVersion", "annotations", "root", "hostname"):
        is_readonly = spec.pop(part, None)
        if part == "root":
            spec["readonly"] = bool(is_readonly and is_readonly.get("readonly"))
    spec["process"]["user"]["additionalGids"].sort()
    for names in spec["process"]["capabilities"].values():
        names.sort()
    linux = spec["linux"]
    del linux["cgroupsPath"]
    linux["namespaces"] = {each["type"]: "path" in each for each in linux["namespaces"]}
    if devices := linux.get("devices"):
        linux["devices"] = {device["path"]: device for device in devices}
    spec["mounts"] = {mount["destination"]: mount for mount in spec["mounts"]}
    for mount in spec["mounts"].values():
        mount["source"] = Path(mount["source"]).name
        mount["options"] = set(mount["options"])
    return said(spec)


def said(value: Any) -> Any:
    """Without what is empty: some write it, some leave it out."""
    if not isinstance(value, dict):
        return value
    parts = {key: said(part) for key, part in value.items()}
    return {key: part for key, part in parts.items() if part not in (None, False, 0, "", [], {}, set())}


def calls(profile: dict[str, Any]) -> set[str]:
    """All that may be called in some way."""
    rules = profile.get("syscalls", ())
    return {name for rule in rules if rule["action"] == "SCMP_ACT_ALLOW" for name in rule["names"]}
