"""`up` waits for the DNS server and the proxies."""

import os
import signal
import socket
import tempfile
import threading
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.processes.process_identity import find_process
from minik8s.cluster.processes.supervisor_state import STATE_FILE, SupervisorState, TaskState
from minik8s.cluster.startup.service_network import does_dns_service_answer, find_network_components
from minik8s.kit.time.clock import SystemClock
from minik8s.node.dns.messages import MessageError, parse_query
from tests.cluster.startup.small_cluster import small_cluster
from tests.e2e.harness import Cluster


@pytest.mark.parametrize(
    ("settings", "tasks", "expected"),
    [
        ({}, ["dns", "proxy", "ingress"], {"dns": "dns", "proxy": "proxy"}),
        ({}, ["together"], {"dns": "together", "proxy": "together"}),
        ({"extra_config": {"proxy.health-port": "1"}}, ["dns", "proxy"], {"dns": "dns"}),
        (
            {"engine": "oci", "nodes": 1},
            ["dns", "proxy-node-0", "policy-node-0"],
            {"dns": "dns", "proxy-node-0": "proxy-node-0"},
        ),
    ],
    ids=["default", "shared process", "unknown port", "nodes with networks"],
)
def test_dns_server_and_all_proxies_are_checked(tmp_path: Path, settings, tasks, expected) -> None:
    state = SupervisorState(supervisor=find_process(os.getpid()), tasks=[TaskState(name=name) for name in tasks])
    (tmp_path / STATE_FILE).write_bytes(msgspec.json.encode(state))
    assert find_network_components(msgspec.structs.replace(small_cluster(), **settings), tmp_path) == expected


def test_query_is_repeated_until_the_server_answers_it() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        ip, port = server.getsockname()

        def answer_the_third_query() -> None:
            query, client = [server.recvfrom(512) for _ in range(3)][-1]
            try:
                parse_query(query, is_tcp=False)
            except MessageError as refusal:
                server.sendto(refusal.reply, client)

        threading.Thread(target=answer_the_third_query, daemon=True).start()
        assert does_dns_service_answer(ip, 100, SystemClock(), port)
        assert not does_dns_service_answer(ip, 0.05, SystemClock(), port)


@pytest.mark.long
def test_up_does_not_say_ready_while_the_proxy_does_not_answer() -> None:
    with tempfile.TemporaryDirectory(prefix="m8s-") as directory:  # a short path: unix sockets live below it
        cluster = Cluster(Path(directory))
        try:
            assert "does not answer" not in cluster.up("--engine=fake", "--nodes=0", "--stores=1").stdout
            proxy = cluster.processes()["proxy"]
            proxy.kill(signal.SIGSTOP)
            try:
                second = cluster.up("--wait=1", check=False)
            finally:
                proxy.kill(signal.SIGCONT)
            assert second.returncode == 1
            assert "waited 1 s for the component proxy" in second.stdout
        finally:
            cluster.minik8s("down", "--delete", check=False)
