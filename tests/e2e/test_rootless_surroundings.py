"""A cluster in a user namespace can do what one on the machine can, and `minik8s run` leads into its network."""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster.clients import cluster_network
from minik8s.cluster.processes.component_locks import clock_offset_directory
from minik8s.cluster.processes.supervisor_state import is_running, read_state
from minik8s.kit.time.clock_offset import offset_of
from tests.e2e.harness import AS_NOBODY, MINIK8S, NOBODY, Etcd, strays
from tests.e2e.rootless_cluster import Rootless
from tests.helpers.ports import free_port
from tests.helpers.programs import missing_programs
from tests.helpers.waiting import wait_until
from tests.tools.install.manifests import manager_deployment, write_manifests

_SMALL = ("--apiservers=1", "--nodes=1", "--schedulers=1", "--controllers=1")
_SERVER = ("busybox", "httpd", "-f", "-p", "80", "-h", "/etc")
_OPERATE = """
import pathlib, sys
from minik8s.testing.cluster import existing
directory, manifests, *arguments = sys.argv[1:]
with existing(pathlib.Path(directory)).installed(manifests, "sh", "-c", *arguments):
    sys.stdin.read()
"""

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
    pytest.mark.skipif(bool(missing_programs("busybox", "curl", "etcd")), reason="needs what scripts/setup installs"),
]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Rootless]:
    """Its Service `web` in the namespace `shop` has a pod."""
    directory = Path(tempfile.mkdtemp(prefix="m8s-"))
    cluster = Rootless(directory, has_ids=False)
    try:
        cluster.up(*_SMALL, "--fault-injection", "--stores=1")
        cluster.kubectl("create", "namespace", "shop")
        cluster.kubectl("create", "deployment", "web", "-n=shop", "--image=any", "--", *_SERVER)
        cluster.kubectl("expose", "deployment/web", "-n=shop", "--port=80")
        cluster.kubectl("rollout", "status", "deployment/web", "-n=shop", "--timeout=120s")
        wait_until(lambda: "localhost" in run(cluster, "curl", "-s", "web.shop/hosts").stdout, "the Service")
        yield cluster
    finally:
        print(cluster.logs())
        cluster.down("--delete")
        left = strays(cluster.directory)
        shutil.rmtree(directory, ignore_errors=True)
    assert not left


def run(cluster: Rootless, *command: str, flags: tuple[str, ...] = ()) -> subprocess.CompletedProcess[str]:
    return cluster.minik8s("run", *flags, "--", *command, check=False)


def web_pod(cluster: Rootless) -> dict:
    (pod,) = cluster.get("pods", "-n=shop")["items"]
    return pod


def test_program_reaches_services_and_pods_by_the_names_of_its_namespace(cluster: Rootless) -> None:
    pod_name = f"{web_pod(cluster)['status']['podIP'].replace('.', '-')}.shop.pod.cluster.local"
    for host in ("web", "web.shop.svc.cluster.local", pod_name):
        assert "localhost" in run(cluster, "curl", "-s", f"{host}/hosts", flags=("--namespace=shop",)).stdout


def test_program_does_not_ask_the_users_proxy_for_services(cluster: Rootless) -> None:
    environment = cluster.environment | {"http_proxy": "http://127.0.0.1:1"}
    urls = [f"{host}/hosts" for host in ("web", "web.shop", "web.shop.svc")]
    line = cluster.line("run", "--namespace=shop", "--", "curl", "-sw", "%{stderr}%{http_code} ", *urls)
    assert subprocess.run(line, env=environment, capture_output=True, text=True).stderr.split() == ["200"] * 3


def test_program_reaches_the_users_proxy_on_the_machines_loopback(cluster: Rootless) -> None:
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        proxy.settimeout(60)
        environment = cluster.environment | {"http_proxy": f"http://ann:secret@localhost:{proxy.getsockname()[1]}/"}
        with subprocess.Popen(cluster.line("run", "--", "curl", "-s", "shop.example"), env=environment):
            connection, _ = proxy.accept()
            with connection:
                request = connection.recv(1000)
    assert request.startswith(b"GET http://shop.example/")
    assert b"Proxy-Authorization: Basic" in request


def test_background_program_asks_the_proxy_for_a_name_that_ends_like_a_service(cluster: Rootless) -> None:
    # It begins when its input ends, which is after the command has ended.
    script = "exec 3<&0; (cat <&3; curl -s www.web) >/dev/null &"
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        proxy.settimeout(60)
        environment = cluster.environment | {"http_proxy": f"http://127.0.0.1:{proxy.getsockname()[1]}"}
        line = cluster.line("run", "--namespace=shop", "--", "sh", "-c", script)
        with subprocess.Popen(line, env=environment, stdin=subprocess.PIPE) as command:
            command.wait()
        with proxy.accept()[0] as connection:
            assert connection.recv(1000).startswith(b"GET http://www.web/")


def test_program_reaches_an_external_ip_while_a_service_has_it(cluster: Rootless) -> None:
    def fetch() -> str:
        return run(cluster, "curl", "-s", "-m2", f"{ip}:{port}/hosts").stdout

    ip = cluster.get("service", "web", "-n=shop")["spec"]["clusterIP"].rsplit(".", 2)[0] + ".253.2"  # the machine's
    port = free_port()
    flags = ("--name=outer", f"--port={port}", "--target-port=80", f"--external-ip={ip}")
    cluster.kubectl("expose", "deployment/web", "-n=shop", *flags)
    wait_until(lambda: "localhost" in fetch(), "the Service")
    cluster.kubectl("delete", "service", "outer", "-n=shop")
    wait_until(lambda: not fetch(), "the address to lead to the machine again")


@pytest.mark.skipif(not Path("/etc/ssh").is_dir(), reason="needs ssh")
def test_program_owns_the_files_that_the_settings_of_ssh_include(cluster: Rootless) -> None:
    settings = cluster.data_directory.parent / "ssh"
    settings.mkdir()
    (settings / "ssh_config").write_text("Include policy.conf\n")
    (settings / "policy.conf").write_text("SendEnv LANG\n")
    # Root's files seem to belong to nobody, too, but only the true owner may write.
    line = cluster.line("run", "--", "sh", "-c", "test -w /etc/ssh/policy.conf && cat /etc/ssh/policy.conf")
    with_settings = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/ssh && exec "$@"', settings]
    assert subprocess.check_output([*with_settings, *line], env=cluster.environment, text=True) == "SendEnv LANG\n"


def test_program_keeps_its_user_and_files_and_gains_no_privileges(cluster: Rootless) -> None:
    file = cluster.data_directory / "written"
    output = run(cluster, "sh", "-c", f"id -u; id -g; grep CapEff /proc/self/status; echo hello >{file}").stdout
    assert output.split() == [str(NOBODY), str(NOBODY), "CapEff:", "0" * 16]
    assert (file.read_text(), file.stat().st_uid) == ("hello\n", NOBODY)


def test_kubectl_of_the_program_uses_the_cluster(cluster: Rootless) -> None:
    assert "service/web" in run(cluster, MINIK8S, "kubectl", "get", "services", "-n=shop", "-o=name").stdout


def test_program_learns_the_true_health_of_the_cluster(cluster: Rootless) -> None:
    status = (MINIK8S, "status", f"--data-dir={cluster.data_directory}")
    wait_until(lambda: run(cluster, *status).returncode == 0, lambda: run(cluster, *status).stdout)


def test_program_cannot_start_a_cluster_that_the_machine_would_not_reach(cluster: Rootless) -> None:
    done = run(cluster, MINIK8S, "up", "--name=inner", "--dry-run", f"--data-dir={cluster.data_directory}")
    assert done.returncode == 1
    assert "`minik8s up` does not work within `minik8s run`" in done.stdout


@pytest.mark.parametrize(
    ("command", "exit_code"),
    [
        (("sh", "-c", "exit 7"), 7),
        (("sh", "-c", "kill -PIPE $$"), -signal.SIGPIPE),
        (("no-such-program",), 127),
        (("/etc/passwd",), 126),
    ],
)
def test_exit_code_is_that_of_the_program(cluster: Rootless, command: tuple[str, ...], exit_code: int) -> None:
    assert run(cluster, *command).returncode == exit_code


def test_published_port_leads_to_the_program_until_a_signal_ends_it(cluster: Rootless) -> None:
    port = free_port()
    server = "import socket; s = socket.create_server(('127.0.0.1', 5678)); print(flush=True)\n"
    server += "while True: s.accept()[0].sendall(b'debugger')"
    line = cluster.line("run", f"--publish={port}:5678", "--", sys.executable, "-c", server)
    with subprocess.Popen(line, env=cluster.environment, stdout=subprocess.PIPE) as program:
        try:
            assert program.stdout and program.stdout.readline()
            with socket.create_connection(("127.0.0.1", port), timeout=30) as connection:
                assert connection.recv(100) == b"debugger"
            assert "Address already in use" in run(cluster, "true", flags=(f"--publish={port}",)).stdout
        finally:
            program.terminate()
    assert program.returncode == -signal.SIGTERM
    wait_until(lambda: run(cluster, "true", flags=(f"--publish={port}",)).returncode == 0, "the port to be free")


def test_local_operator_and_pods_reach_each_other(cluster: Rootless) -> None:
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "operator"}}
    service["spec"] = {"selector": {"app": "a"}, "ports": [{"port": 80, "targetPort": 8080}]}
    manifests = write_manifests(cluster.data_directory / "operator.json", manager_deployment({}), service)
    web_ip = cluster.get("service/web", "-n=shop")["spec"]["clusterIP"]
    script = f"mkdir $0; cd $0; id -u >index.html; curl -s {web_ip}/hosts >>index.html; exec busybox httpd -f -p 8080"
    arguments = [str(cluster.directory), str(manifests), script, str(cluster.data_directory / "served")]
    line = [*AS_NOBODY, sys.executable, "-c", _OPERATE, *arguments]
    options = {"env": cluster.environment, "cwd": cluster.data_directory}
    with subprocess.Popen(line, stdin=subprocess.PIPE, **options) as test:
        wait_until(lambda: test.poll() or "localhost" in run(cluster, "curl", "-s", "operator").stdout, "the operator")
        assert run(cluster, "curl", "-s", "operator").stdout.startswith(f"{NOBODY}\n")
    assert test.returncode == 0
    cluster.kubectl("delete", f"--filename={manifests}")


def test_usage_of_the_control_plane_is_known_although_nodes_do_not_see_it(cluster: Rootless) -> None:
    wait_until(lambda: "kube-apiserver" in cluster.kubectl("top", "pods", "-n=kube-system", check=False), "its usage")


def test_fault_of_one_agent_of_a_node_spares_the_others(cluster: Rootless) -> None:
    before = cluster.processes()
    agents = {"kubelet-node-0", "proxy-node-0", "policy-node-0"}
    assert len({before[name] for name in agents}) == 1
    cluster.minik8s("fault pause", "policy-node-0", "--for=0s")
    after = cluster.processes()
    assert {name for name in before if before[name] != after[name]} == agents
    assert len({after[name] for name in agents}) == 3


def test_clock_moves_the_control_plane_and_the_nodes(cluster: Rootless) -> None:
    cluster.minik8s("clock", "+2m")
    processes = cluster.processes()
    folder = clock_offset_directory(cluster.directory)
    assert [offset_of(folder, processes[name].pid) for name in ("controllers", "kubelet-node-0")] == [120, 120]


def test_pod_and_its_connection_outlast_two_upgrades(cluster: Rootless) -> None:
    before = web_pod(cluster)
    for _ in range(2):
        old = cluster.processes()
        with cluster_network.connect(cluster.directory, (before["status"]["podIP"], 80)) as connection:
            connection.sendall(b"GET /hosts")
            cluster.minik8s("upgrade")
            connection.sendall(b" HTTP/1.0\r\n\r\n")
            assert b"200 OK" in connection.recv(100)
        assert not any(process.is_alive() for process in old.values())
    assert web_pod(cluster)["status"]["containerStatuses"] == before["status"]["containerStatuses"]
    overrides = json.dumps({"spec": {"terminationGracePeriodSeconds": 0}})
    client = ("run", "try", "-i", "--rm", "--restart=Never", "--image=any", f"--overrides={overrides}", "--")
    assert "localhost" in cluster.kubectl(*client, "curl", "-s", "web.shop/hosts")


@pytest.mark.parametrize("victim", ["broker", "keeper"])
def test_upgraded_cluster_stops_when_a_helper_ends(cluster: Rootless, victim: str) -> None:
    if not is_running(cluster.directory):
        cluster.up()
        cluster.minik8s("upgrade")
    getattr(read_state(cluster.directory), victim).kill(signal.SIGKILL)
    wait_until(lambda: not strays(cluster.directory), lambda: f"an end of {strays(cluster.directory)}")
    assert "is not running" in run(cluster, "true").stdout


def test_store_can_be_an_etcd_on_the_machines_loopback(directory: Path) -> None:
    cluster = Rootless(directory, has_ids=False)
    etcd = Etcd(directory / "etcd")
    try:
        cluster.up(*_SMALL, f"--store-endpoints={etcd.url.replace('127.0.0.1', 'localhost')}")
        assert "node-0" in cluster.kubectl("get", "nodes")
    finally:
        cluster.minik8s("down", "--delete", check=False)
        etcd.stop()
