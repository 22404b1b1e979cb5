"""`up` and `status` name each port of a cluster that another program has, and accuse none of the cluster's own."""

import os
import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from minik8s.cluster.directory.addresses import network_lock_name
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.directory.record import PublishedPort
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.cluster.launch import ClusterLauncher
from minik8s.cluster.processes import supervisor_pool
from minik8s.cluster.processes.process_identity import Process, find_process
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SupervisorState, TaskState, reserve_host_wide_name
from minik8s.cluster.startup import busy_ports
from minik8s.cluster.startup.busy_ports import ClusterPort, cluster_ports, find_busy_ports
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.wait_until_ready import StartupError, StartupWaiter
from minik8s.cluster.status import collect_cluster_status
from tests.cluster.factories import recorded, wanted
from tests.helpers.ports import free_port


class SupervisorRequestedError(Exception):
    """The start has passed its checks."""


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    def refuse(directory: Path) -> None:
        raise SupervisorRequestedError

    monkeypatch.setattr(supervisor_pool, "acquire_supervisor", refuse)
    made = resolve_settings(tmp_path / "a", wanted(stores=3, apiservers=2, nodes=1))
    return msgspec.structs.replace(made, ports={name: free_port() for name in made.ports})


def launcher_of(cluster: Cluster, tmp_path: Path) -> ClusterLauncher:
    return ClusterLauncher(cluster, tmp_path / "a", StartupProgress())


def occupy(cluster: Cluster, name: str) -> socket.socket:
    return socket.create_server(("127.0.0.1", cluster.ports[name]))


def record_as_running(directory: Path, proxy_pid: int) -> None:
    process = find_process(proxy_pid)
    state = SupervisorState(supervisor=process, tasks=[TaskState(name="proxy", process=process)])
    (directory / STATE_FILE).write_bytes(msgspec.json.encode(state))


def named_ports(cluster: Cluster, directory: Path) -> list[str]:
    faults = collect_cluster_status(cluster, directory).faults
    return [name for name in cluster.ports if any(f" for {name}: address already in use" in fault for fault in faults)]


@pytest.mark.parametrize("name", ["store-2/client", "apiserver-1/grpc", "apiserver-0/rest", "loadbalancer"])
def test_busy_endpoint_is_named_before_anything_starts(cluster: Cluster, tmp_path: Path, name: str) -> None:
    with occupy(cluster, name):
        with pytest.raises(StartupError, match=rf":{cluster.ports[name]} for {name}: .*process {os.getpid()}"):
            launcher_of(cluster, tmp_path).start(1, follow_parent=True)
        assert named_ports(cluster, tmp_path / "a") == [name]


def test_port_that_is_only_bound_is_named(cluster: Cluster, tmp_path: Path) -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", cluster.ports["loadbalancer"]))
        assert named_ports(cluster, tmp_path / "a") == ["loadbalancer"]


@pytest.mark.parametrize("name", ["store-2/peer", "store-0/client", "loadbalancer", "metrics/health"])
def test_start_goes_on_if_the_port_is_unused_or_no_endpoint(cluster: Cluster, tmp_path: Path, name: str) -> None:
    smaller = msgspec.structs.replace(cluster, apiservers=1, members=["store-1", "store-2"])
    with occupy(cluster, name), pytest.raises(SupervisorRequestedError):
        launcher_of(smaller, tmp_path).start(1, follow_parent=True)


def test_copy_of_a_running_cluster_is_left_to_the_supervisor_to_explain(cluster: Cluster, tmp_path: Path) -> None:
    original = reserve_host_wide_name(network_lock_name(cluster.network))
    with original, occupy(cluster, "loadbalancer"), pytest.raises(SupervisorRequestedError):
        launcher_of(cluster, tmp_path).start(1, follow_parent=True)


def test_rootless_cluster_needs_only_those_further_ports_that_up_waits_for(cluster: Cluster, tmp_path: Path) -> None:
    rootless = msgspec.structs.replace(cluster, engine="oci", is_rootless=True)
    with occupy(cluster, "dns/health"), occupy(cluster, "scheduler/health"), occupy(cluster, "store-0/peer"):
        assert sorted(named_ports(rootless, tmp_path / "a")) == ["dns/health", "scheduler/health"]
        with pytest.raises(StartupError, match=r"^[^\n]* for dns/health: [^\n]*$"):
            launcher_of(rootless, tmp_path).ensure_ready(0)


def test_running_cluster_tells_its_own_listener_from_another(cluster: Cluster, tmp_path: Path) -> None:
    with (
        occupy(cluster, "apiserver-0/grpc") as own,
        occupy(cluster, "apiserver-1/grpc"),
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[own.fileno()]) as proxy,
    ):
        record_as_running(tmp_path / "a", proxy.pid)
        (fault,) = collect_cluster_status(cluster, tmp_path / "a").faults  # not the store, which was not reached
        assert "for apiserver-1/grpc: address already in use" in fault
        launcher = launcher_of(cluster, tmp_path)
        assert launcher.lost_quorum_error() == ""
        with pytest.raises(StartupError, match="for apiserver-1/grpc"):
            launcher.ensure_ready(0)


def test_restarted_component_that_the_state_lacks_is_no_other_program(cluster: Cluster, tmp_path: Path) -> None:
    with occupy(cluster, "loadbalancer") as own:
        line = ["bash", "-c", "exec {input}<&0; cat <&$input & echo; wait"]  # a supervisor and its child
        with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, pass_fds=[own.fileno()]) as shell:
            shell.stdout.readline()
            state = SupervisorState(supervisor=find_process(shell.pid), tasks=[])
            (tmp_path / "a" / STATE_FILE).write_bytes(msgspec.json.encode(state))
            assert named_ports(cluster, tmp_path / "a") == []


def test_rootless_cluster_is_ready_without_the_port_of_its_ingress(cluster: Cluster, tmp_path: Path) -> None:
    rootless = msgspec.structs.replace(cluster, engine="oci", is_rootless=True)
    with socket.create_server(rootless.ingress_address(80)):
        assert named_ports(rootless, tmp_path / "a") == ["ingress"]
        with pytest.raises(StartupError, match="the supervisor"):  # It goes on to wait.
            launcher_of(rootless, tmp_path).ensure_ready(0)


def test_running_cluster_names_a_port_without_which_it_is_ready(cluster: Cluster, tmp_path: Path) -> None:
    rootless = msgspec.structs.replace(cluster, engine="oci", is_rootless=True)
    with occupy(cluster, "metrics/https"), subprocess.Popen(["cat"], stdin=subprocess.PIPE) as proxy:
        record_as_running(tmp_path / "a", proxy.pid)
        assert named_ports(rootless, tmp_path / "a") == ["metrics/https"]


def test_nobody_is_accused_if_the_files_of_components_cannot_be_seen(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with occupy(cluster, "loadbalancer"):
        record_as_running(tmp_path / "a", os.getpid())
        monkeypatch.setattr(Path, "iterdir", Mock(side_effect=PermissionError))
        assert find_busy_ports(cluster, tmp_path / "a") == []


def test_cluster_is_not_ready_if_an_endpoint_is_taken_during_the_wait(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with ExitStack() as others, subprocess.Popen(["cat"], stdin=subprocess.PIPE) as proxy:
        record_as_running(tmp_path / "a", proxy.pid)
        monkeypatch.setattr(StartupWaiter, "wait", lambda *_, **__: others.push(occupy(cluster, "store-2/client")))
        with pytest.raises(StartupError, match="for store-2/client"):
            launcher_of(cluster, tmp_path).ensure_ready(0)


def test_status_of_a_stopped_cluster_names_a_busy_published_port(cluster: Cluster, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        published = PublishedPort("127.0.0.1", other.getsockname()[1], 30080)
        publishing = msgspec.structs.replace(cluster, published_ports=[published])
        fault = collect_cluster_status(publishing, tmp_path / "a").faults[-1]
    assert fault.startswith(f"--publish {published}: the port is in use")


def test_connection_that_lingers_after_a_stop_is_no_other_program(cluster: Cluster, tmp_path: Path) -> None:
    with occupy(cluster, "loadbalancer") as server, socket.create_connection(server.getsockname()):
        server.accept()[0].close()  # The side that closes first keeps the port for a minute.
    assert find_busy_ports(cluster, tmp_path / "a") == []


def test_address_that_the_machine_lacks_is_not_busy(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(busy_ports, "cluster_ports", lambda _: [ClusterPort("loadbalancer", "192.0.2.1", free_port())])
    assert find_busy_ports(cluster, tmp_path / "a") == []


def test_listener_that_ends_during_the_check_is_not_accused(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with occupy(cluster, "loadbalancer") as own:
        record_as_running(tmp_path / "a", os.getpid())
        monkeypatch.setattr(busy_ports, "child_pids", lambda _: own.close() or [])
        assert find_busy_ports(cluster, tmp_path / "a") == []


def test_rootless_cluster_needs_the_health_port_of_an_ingress_that_it_publishes(cluster: Cluster) -> None:
    published = [PublishedPort("127.0.0.1", 8080, 80)]
    rootless = msgspec.structs.replace(cluster, engine="oci", is_rootless=True, published_ports=published)
    assert "ingress/health" in [place.name for place in cluster_ports(rootless) if place.is_required]


def test_component_that_outlives_its_supervisor_is_no_other_program(cluster: Cluster, tmp_path: Path) -> None:
    with occupy(cluster, "store-0/client") as own:
        member = subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[own.fileno()])
    with member, occupy(cluster, "loadbalancer"):
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as supervisor:
            tasks = [TaskState(name="store-0", process=find_process(member.pid))]
            state = SupervisorState(supervisor=find_process(supervisor.pid), tasks=tasks)
        (tmp_path / "a" / STATE_FILE).write_bytes(msgspec.json.encode(state))
        assert named_ports(cluster, tmp_path / "a") == ["loadbalancer"]


def test_only_a_rootless_cluster_has_further_ports_and_a_fork_only_those_that_it_serves() -> None:
    ports = {"store-0/client": 1, "loadbalancer/health": 2, "ingress/health": 3, "ingress": 4, "ingress/https": 5}
    assert [place.port for place in cluster_ports(recorded(ports=ports))] == [1]
    for apiservers, further in ((1, [3, 4, 5]), (2, [3, 2, 4, 5])):
        first, *others = cluster_ports(recorded(ports=ports, engine="oci", is_rootless=True, apiservers=apiservers))
        assert first.is_required and [place.port for place in others if not place.is_required] == further


def test_state_of_a_cluster_that_has_ended_excuses_no_port(cluster: Cluster, tmp_path: Path) -> None:
    ended = Process(os.getpid(), "at another time")
    (tmp_path / "a" / STATE_FILE).write_bytes(msgspec.json.encode(SupervisorState(supervisor=ended, tasks=[])))
    with occupy(cluster, "loadbalancer"):
        assert [busy.place.name for busy in find_busy_ports(cluster, tmp_path / "a")] == ["loadbalancer"]
