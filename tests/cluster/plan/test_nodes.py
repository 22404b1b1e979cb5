"""A node's components have the same flags wherever it is made."""

from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.cluster.machines import node_components
from minik8s.cluster.plan.network import first_machine_hosts
from tests.cluster.factories import joined, plan_of, wanted

KUBELET_HERE = {
    "--cloud-provider",
    "--eviction-hard",
    "--image-gc-high-threshold",
    "--injected-faults",
    "--local-volumes-dir",
    "--pod-manifest-path",
    "--storage-network",
    "--machine-paths",
    "--volume-reader-certificate",
    "--volume-reader-key",
}
KUBELET_JOINED = {"--rotate-certificates", "--rotate-server-certificates"}


def flags(args: list[str]) -> set[str]:
    return {arg.partition("=")[0] for arg in args if arg.startswith("--")}


@pytest.mark.usefixtures("planned_as_root")
def test_joined_machine_runs_the_same_components_as_a_local_node(tmp_path: Path) -> None:
    here = plan_of(
        resolve_settings(tmp_path / "a", wanted(engine="oci", advertise_address="192.0.2.1")), tmp_path / "a"
    )
    there = {task.name: task.args for task in node_components.build_node_plan(joined(), tmp_path / "b").tasks}
    assert flags(here["kubelet-node-0"]) - KUBELET_HERE == flags(there["kubelet"]) - KUBELET_JOINED
    for component in ("proxy", "policy"):
        assert flags(here[f"{component}-node-0"]) - {"--injected-faults"} == flags(there[component])
    assert flags(here["runtime-node-0"]) - {"--health-port", "--registry-network", "--node-files"} == flags(
        there["runtime"]
    )


@pytest.mark.usefixtures("planned_as_root")
def test_joined_machine_gives_the_first_one_the_addresses_that_its_dns_server_has(tmp_path: Path) -> None:
    cluster = resolve_settings(tmp_path, wanted(engine="oci", advertise_address="192.0.2.1"))
    assert first_machine_hosts(cluster.cidr) == cluster.fixed_hosts


def test_a_machine_that_joins_takes_flags_for_its_components(tmp_path: Path) -> None:
    own = msgspec.structs.replace(joined(), extra_config={"kubelet.log-level": "debug"})
    plan = {task.name: task.args for task in node_components.build_node_plan(own, tmp_path).tasks}
    assert plan["kubelet"][-1] == "--log-level=debug"
    assert "--log-level=debug" not in plan["proxy"]


@pytest.mark.usefixtures("planned_as_root")
def test_proxy_gets_skip_silent_nodes_flag_only_in_multi_machine_clusters(tmp_path: Path) -> None:
    for number, address in enumerate(("", "192.0.2.1")):
        cluster = resolve_settings(tmp_path / str(number), wanted(engine="oci", advertise_address=address or None))
        args = plan_of(cluster, tmp_path / str(number))["proxy-node-0"]
        assert ("--skip-silent-nodes" in flags(args)) is bool(address)
