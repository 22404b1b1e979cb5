"""Who gets a connection to an address of the loopback network."""

import os
import socket
import subprocess
import sys

import pytest

from minik8s.kit.rootless.port_owners import foreign_port_owner, is_pod_port_closed, port_owner

POD_IP = "127.78.1.9"


@pytest.mark.parametrize(
    ("ip", "is_foreign"),
    [(POD_IP, True), ("127.79.255.1", True), ("127.78.255.1", False), ("127.0.0.1", False), ("::1", False)],
    ids=["pod", "service", "node", "localhost", "ipv6"],
)
def test_listener_on_all_addresses_is_foreign_only_for_pods_and_services(ip: str, is_foreign: bool) -> None:
    with socket.create_server(("0.0.0.0", 0)) as server:
        port = server.getsockname()[1]
        assert (f"process {os.getpid()} of this machine" in foreign_port_owner(ip, port)) is is_foreign
        assert is_pod_port_closed(ip, port) is is_foreign


@pytest.mark.parametrize("has_ipv4", [True, False])
def test_listener_of_ipv6_counts_if_it_also_accepts_ipv4(has_ipv4: bool) -> None:
    with socket.create_server(("::", 0), family=socket.AF_INET6, dualstack_ipv6=has_ipv4) as server:
        assert bool(foreign_port_owner(POD_IP, server.getsockname()[1])) is has_ipv4


def test_listener_at_the_address_of_a_pod_is_that_of_the_pod() -> None:
    with socket.socket() as server:
        server.bind((POD_IP, 0))
        address = server.getsockname()
        assert is_pod_port_closed(*address)
        server.listen()
        assert not is_pod_port_closed(*address)
        assert not foreign_port_owner(*address)
        assert port_owner(*address).endswith(f"of {POD_IP}")


@pytest.mark.long
@pytest.mark.parametrize("is_in_pod", [True, False])
def test_listener_with_unreadable_files_is_foreign_only_outside_of_pods(is_in_pod: bool) -> None:
    """Root in a Docker container lacks CAP_SYS_PTRACE, and so cannot read the files of a pod with runAsUser."""
    if os.getuid():
        pytest.skip("needs root")
    without_ptrace = ["setpriv", "--bounding-set=-sys_ptrace", "--inh-caps=-sys_ptrace"]
    uid = 54321 if is_in_pod else 54322  # The two cases may run at the same time.
    serve = f"import os, socket; os.setuid({uid})\n"
    serve += "server = socket.create_server(('', 0)); print(server.getsockname()[1], flush=True); os.read(0, 1)"
    shim = [*without_ptrace, "sh", "-c", '"$@"; exit', "shim", sys.executable, "-c", serve]
    environment = os.environ | ({"MINIK8S_CONTAINER": "/c"} if is_in_pod else {})
    with subprocess.Popen(shim, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        assert server.stdout
        ask = "from minik8s.kit.rootless.port_owners import is_pod_port_closed\n"
        ask += f"print(is_pod_port_closed({POD_IP!r}, {int(server.stdout.readline())}))"
        answer = subprocess.check_output([*without_ptrace, sys.executable, "-c", ask], text=True)
    assert answer.strip() == str(not is_in_pod)
