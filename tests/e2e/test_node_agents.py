"""Drivers and log collectors work as pods, with the `hostPath` volumes that their manifests usually have."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from minik8s.kit.linux import kernel
from tests.e2e.harness import ROOT, Cluster
from tests.e2e.own_network import threads_in_own_network
from tests.helpers.factories import pod_document
from tests.helpers.programs import missing_programs
from tests.helpers.root import needs_sys_admin
from tests.helpers.waiting import wait_until

_MISSING = missing_programs("runc", "nft", "ip")
pytestmark = [pytest.mark.long, needs_sys_admin, pytest.mark.skipif(bool(_MISSING), reason=f"needs {_MISSING}")]

KUBELET = "/var/lib/kubelet"
CDI_SPEC = {
    "cdiVersion": "0.6.0",
    "kind": "example.com/lamp",
    "devices": [{"name": "0", "containerEdits": {"env": ["LAMP=lit"]}}],
}


def test_dra_driver_and_log_collector_work_with_the_default_engine(directory: Path) -> None:
    def scenario(cluster: Cluster) -> None:
        describe_device = f"Path('/var/run/cdi/lamps.json').write_text({json.dumps(CDI_SPEC)!r})"
        start_driver(cluster, "devices.md", describe_device, "/var/run/cdi")
        offered = {"driver": "lamps.example.com", "nodeName": "node-0", "devices": [{"name": "lamp"}]}
        offered["pool"] = {"name": "node-0", "generation": 1, "resourceSliceCount": 1}
        wanted = {"devices": {"requests": [{"name": "lamp", "exactly": {"deviceClassName": "lamps"}}]}}
        for kind, spec in {"DeviceClass": {}, "ResourceSlice": offered, "ResourceClaim": wanted}.items():
            create(
                cluster, {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": {"name": "lamps"}, "spec": spec}
            )
        user = {"command": ["sh", "-c", "echo $LAMP"], "resources": {"claims": [{"name": "lamp"}]}}
        claims = [{"name": "lamp", "resourceClaimName": "lamps"}]
        assert output_of_pod(cluster, "user", user, {"resourceClaims": claims}) == "lit\n"

        mounts, volumes = host_paths("/var/log", "/var/lib/docker/containers")
        script = "until grep -hso 'stdout F .*' /var/log/containers/user_default_main-*.log; do sleep 0.1; done"
        collector = {"command": ["sh", "-c", script], "volumeMounts": mounts}
        assert output_of_pod(cluster, "collector", collector, {"volumes": volumes}) == "stdout F lit\n"

    run_in_cluster(directory, scenario)


def test_csi_driver_mounts_a_volume_for_another_pod_with_the_documented_flags(directory: Path) -> None:
    def scenario(cluster: Cluster) -> None:
        spec = {"attachRequired": False, "volumeLifecycleModes": ["Ephemeral"]}
        name = {"name": "scratch.example.com"}
        create(cluster, {"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": name, "spec": spec})
        start_driver(cluster, "storage.md", "", f"{KUBELET}/pods", securityContext={"privileged": True})
        # Without the driver's mount, the volume would be a directory within another file system.
        user = {
            "command": ["grep", "-o", "[^ ]* /v .*", "/proc/self/mountinfo"],
            "volumeMounts": [{"name": "v", "mountPath": "/v"}],
        }
        volumes = [{"name": "v", "csi": {"driver": name["name"]}}]
        assert output_of_pod(cluster, "user", user, {"volumes": volumes}).startswith("/ /v ")
        cluster.kubectl("delete", "pod/user")

    run_in_cluster(directory, scenario, "--engine=oci", f"--extra-config=kubelet.root-dir={KUBELET}")


def run_in_cluster(directory: Path, scenario: Callable[[Cluster], None], *flags: str) -> None:
    """The cluster has a network and a /var/lib of its own."""

    def run() -> None:
        (directory / "lib").mkdir()
        kernel.mount(directory / "lib", "/var/lib", flags=kernel.MS_BIND)
        cluster = Cluster(directory)
        try:
            cluster.up("--stores=1", "--apiservers=1", "--nodes=1", f"--mount={ROOT}/src:/src:ro", *flags)
            scenario(cluster)
        finally:
            print(cluster.logs())
            cluster.down("--delete")

    with threads_in_own_network(1, directory) as thread:
        thread.submit(run).result()


def start_driver(cluster: Cluster, page: str, preparation: str, host_path: str, **fields: object) -> None:
    """Runs the example of a reference page as a pod, and waits until the kubelet has registered it."""
    example = (ROOT / "docs/reference" / page).read_text().partition("```python\n")[2].partition("```")[0]
    mounts, volumes = host_paths("/src", f"{KUBELET}/plugins", f"{KUBELET}/plugins_registry", host_path)
    command = ["python3", "-uc", f"{example}\n{preparation}\nasyncio.run(main({KUBELET!r}))"]
    container = {"command": command, "env": [{"name": "PYTHONPATH", "value": "/src"}], "volumeMounts": mounts}
    spec = {"volumes": volumes, "terminationGracePeriodSeconds": 0}
    create(cluster, pod_document("driver", container=container | fields, spec=spec))
    wait_until(
        lambda: cluster.kubectl("logs", "driver", check=False) == "registered\n",
        lambda: cluster.kubectl("describe", "pod/driver") + cluster.kubectl("logs", "driver", check=False),
    )


def host_paths(*paths: str) -> tuple[list[dict], list[dict]]:
    """Returns the mounts and the volumes that give a container these directories of its node."""
    mounts, volumes = [], []
    for number, path in enumerate(paths):
        propagation = "Bidirectional" if path == f"{KUBELET}/pods" else "None"
        mounts.append({"name": f"v{number}", "mountPath": path, "mountPropagation": propagation})
        volumes.append({"name": f"v{number}", "hostPath": {"path": path, "type": "DirectoryOrCreate"}})
    return mounts, volumes


def output_of_pod(cluster: Cluster, name: str, container: dict, spec: dict) -> str:
    create(cluster, pod_document(name, container=container, spec=spec | {"restartPolicy": "Never"}))
    wait_until(
        lambda: cluster.get("pod", name)["status"]["phase"] in ("Succeeded", "Failed"),
        lambda: cluster.kubectl("describe", "pod", name),
    )
    return cluster.kubectl("logs", name)


def create(cluster: Cluster, document: dict) -> None:
    cluster.kubectl("create", "-f", "-", stdin=json.dumps(document))
