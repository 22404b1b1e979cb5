"""Clusters as a whole: up, down, again with the data, side by side, and leaving nothing behind however they end."""

import json
import os
import shutil
import signal
import socket
import stat
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.processes.leftover_resources import find_container_processes
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.cluster.status import collect_cluster_status
from minik8s.cluster.teardown import stop_cluster
from tests.e2e.harness import MINIK8S, ROOT, Cluster, strays
from tests.helpers.ports import free_port
from tests.helpers.waiting import wait_until
from tests.kubectl.awkward_kubeconfigs import entries_seen_by_kubectl, generate_kubeconfig

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("kubectl_or_skip")]

SMALL = ("--stores", "1", "--apiservers", "1", "--nodes", "1")
CONFIG_MAP = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: kept}, data: {a: b}}"
POD = """
apiVersion: v1
kind: Pod
metadata: {name: sleeper}
spec: {containers: [{name: c, image: any, command: [sleep, '1000']}]}
"""


@pytest.fixture
def small(directory: Path) -> Iterator[Cluster]:
    """A small cluster, not yet started."""
    made = Cluster(directory, "small")
    yield made
    if made.directory.exists():
        print(made.logs())
        stop_cluster(made.directory)


@pytest.fixture(scope="module")
def replicated() -> Iterator[Cluster]:
    """A running cluster with three store members, whose context is in the kubeconfig of its home directory."""
    with tempfile.TemporaryDirectory(prefix="m8s-") as directory:  # a short path: unix sockets live below it
        made = Cluster(Path(directory), "one")
        made.kubeconfig = Path(directory, ".kube/config")
        try:
            made.minik8s("up", "--apiservers", "1", "--nodes", "1", "--wait", "240")
            yield made
        finally:
            print(made.logs())
            stop_cluster(made.directory)


def is_healthy(cluster: Cluster) -> bool:
    record = load_cluster(cluster.directory)
    assert record
    return not collect_cluster_status(record, cluster.directory).faults


def run_a_pod(cluster: Cluster) -> None:
    cluster.kubectl("apply", "-f", "-", stdin=POD)
    cluster.kubectl("wait", "pod/sleeper", "--for=condition=Ready", "--timeout=60s")


def test_up_and_down_keep_the_other_entries_of_the_kubeconfig(small: Cluster) -> None:
    small.kubeconfig.write_bytes(generate_kubeconfig(seed=0))
    before = entries_seen_by_kubectl(small.kubeconfig)
    small.up("--stores", "1", "--apiservers", "1", "--nodes", "0", "--engine", "fake")
    assert entries_seen_by_kubectl(small.kubeconfig, without="minik8s-small") == before
    small.down("--delete")
    assert entries_seen_by_kubectl(small.kubeconfig) == before


def test_objects_and_pods_survive_upgrade_restart_and_restore_from_backup(small: Cluster) -> None:
    printed = small.up(*SMALL, "--no-cloud").stdout
    assert "API ready" in printed and "nodes Ready" in printed and "context minik8s-small" in printed
    assert stat.S_IMODE(small.kubeconfig.stat().st_mode) == 0o600
    small.kubectl("create", "-f", "-", stdin=CONFIG_MAP)
    run_a_pod(small)
    again = small.up()
    assert "already running" in again.stdout
    before, container = small.processes(), small.get("pod", "sleeper")["status"]["containerStatuses"]
    assert "all components of small on this machine have the installed version" in small.minik8s("upgrade").stdout
    processes = small.processes()
    assert "cloud" not in processes
    assert processes.keys() == before.keys()
    assert not set(processes.values()) & set(before.values())
    assert small.get("pod", "sleeper")["status"]["containerStatuses"] == container
    small.down()
    assert not [name for name, process in processes.items() if process.is_alive()]
    assert not strays(small.directory)
    assert not small.kubeconfig.exists()
    small.up()
    assert small.get("configmap", "kept")["data"] == {"a": "b"}
    small.kubectl("wait", "pod/sleeper", "--for=condition=Ready", "--timeout=60s")
    revision, file = small.get("configmap", "kept")["metadata"]["resourceVersion"], str(small.directory) + ".backup"
    assert "readable by its owner only" in small.minik8s("backup", file).stdout
    small.down("--delete")
    assert not small.directory.exists()
    assert not strays(small.directory)
    small.minik8s("restore", file, "--kubeconfig", str(small.kubeconfig))
    changes = f"/api/v1/configmaps?watch=1&resourceVersion={revision}"
    assert '"reason":"Expired","code":410' in small.kubectl("get", "--raw", changes)
    small.kubectl("wait", "pod/sleeper", "--for=condition=Ready", "--timeout=60s")


def test_killed_components_restart_and_a_killed_supervisor_leaves_no_process(small: Cluster) -> None:
    small.up(*SMALL)
    run_a_pod(small)
    before = small.processes()
    killed = {name: process for name, process in before.items() if name not in ("supervisor", "runtime-node-0")}
    for process in killed.values():
        process.kill(signal.SIGKILL)
    wait_until(lambda: not any(process.is_alive() for process in killed.values()), "their end")
    wait_until(lambda: is_healthy(small), "a healthy cluster")
    after = small.processes()
    assert all(after[name] != process for name, process in killed.items())
    pod = small.get("pod", "sleeper")["status"]["containerStatuses"][0]
    assert pod["restartCount"] == 0, "a kubelet's crash is not its containers'"
    shown = json.loads(small.minik8s("status", "--json").stdout)
    assert [member["term"] > 0 for member in shown["members"]] == [True]
    assert all(component["health"] == "ok" and component["rss_kib"] for component in shown["components"]), shown
    assert shown["nodes"] == [{"name": "node-0", "ready": True}]
    assert "leader" in small.minik8s("status").stdout

    small.processes()["supervisor"].kill(signal.SIGKILL)
    wait_until(lambda: not strays(small.directory), f"no process of the cluster: {strays(small.directory)}")
    assert "stopped" in small.down().stdout
    stopped = small.minik8s("status", check=False)
    assert stopped.returncode == 1
    assert "not running" in stopped.stdout
    small.up()
    small.kubectl("wait", "pod/sleeper", "--for=condition=Ready", "--timeout=60s")


def test_up_reports_a_port_in_use_and_lost_store_data_and_force_new_cluster_recovers(small: Cluster) -> None:
    small.up("--stores", "2", "--apiservers", "1", "--nodes", "0", "--engine", "fake", "--no-cloud")
    small.down()
    port = json.loads((small.directory / "cluster.json").read_text())["ports"]["apiserver-0/rest"]
    with socket.create_server(("127.0.0.1", port)):
        failed = small.up(check=False)
    assert failed.returncode == 1
    assert "apiserver-0" in failed.stdout and failed.stdout.count(f":{port}") == 1
    assert "stop the program" in failed.stdout
    assert not strays(small.directory)

    shutil.rmtree(small.directory / "store-0")
    failed = small.up(check=False)
    assert failed.returncode == 1
    assert "store-0 has lost its data" in failed.stdout
    restarted = small.up("--force-new-cluster", "--gateway-api").stdout
    assert "the data of store-1" in restarted and "Gateways are served" in restarted


def test_ctrl_c_aborts_minik8s_up_and_stops_a_foreground_cluster(small: Cluster) -> None:
    line = [MINIK8S, "up", "--name", "small", "--data-dir", str(small.data_directory), *SMALL]
    line += ["--kubeconfig", str(small.kubeconfig)]
    with subprocess.Popen(
        line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=small.environment
    ) as up:
        assert up.stdout is not None
        while "first process" not in (printed := up.stdout.readline()):
            assert printed, "up ended"
        up.send_signal(signal.SIGINT)
        assert "interrupted" in up.stdout.read()
        assert up.wait(60) == 130
    assert not strays(small.directory)

    with subprocess.Popen([*line, "--foreground"], stdout=subprocess.PIPE, text=True, env=small.environment) as up:
        assert up.stdout is not None
        while "Ctrl-C stops" not in (printed := up.stdout.readline()):
            assert printed, "up ended"
        run_a_pod(small)
        up.send_signal(signal.SIGINT)
        assert up.wait(60) == 0
    assert not strays(small.directory)
    assert not small.kubeconfig.exists()


def test_up_fails_with_the_path_of_an_unwritable_data_directory(directory: Path) -> None:
    (directory / "file").write_text("")
    failed = Cluster(directory / "file").up(*SMALL, check=False)
    assert failed.returncode == 1
    assert str(directory / "file") in failed.stdout and "Traceback" not in failed.stdout


def is_kept(cluster: Cluster) -> bool:
    return not cluster.kubectl_run("get", "configmap", "kept", "--request-timeout=3s", check=False).returncode


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: mounts a small file system")
def test_full_disk_is_reported_and_loses_no_stored_objects(directory: Path) -> None:
    place = directory / "disk"
    place.mkdir()
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", str(place)], capture_output=True)
    if mounted.returncode:
        pytest.skip("needs the right to mount a tmpfs")
    cluster = Cluster(place, "full")
    cluster.environment.pop("PYTHONUNBUFFERED", None)
    try:
        cluster.up(*SMALL)
        cluster.kubectl("create", "-f", "-", stdin=CONFIG_MAP)
        before = cluster.processes()
        filler = place / "filler"
        with filler.open("wb", buffering=0) as file:
            while True:
                try:
                    file.write(bytes(4096))
                except OSError:
                    break
        (directory / "big").write_text("x" * 500_000)
        # Without a limit kubectl would try again, ten times.
        create = ("create", "configmap", "big", f"--from-file={directory / 'big'}", "--request-timeout=5s")
        failed = cluster.kubectl(*create, check=False)
        assert "created" not in failed
        wait_until(lambda: "No space left" in cluster.logs(), "a log that says so")
        assert "is full" in cluster.minik8s("status", check=False).stdout
        filler.unlink()
        wait_until(lambda: is_kept(cluster), "the data again")
        assert cluster.get("configmap", "kept")["data"] == {"a": "b"}
        assert [name for name, process in before.items() if not process.is_alive()] == ["store-0"]
    finally:
        cluster.minik8s("down", "--delete", check=False)
        subprocess.run(["umount", "-l", str(place)], check=False)


def test_client_configured_by_minik8s_env_watches_across_failovers_with_https_proxy_set(
    replicated: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(replicated.environment, "https_proxy", f"http://127.0.0.1:{free_port()}")
    variables = json.loads(replicated.minik8s("env", "--json").stdout)
    components = json.loads(replicated.minik8s("status", "--json", check=False).stdout)["components"]
    ports = [f"127.0.0.1:{each['grpc_port']}" for each in components if each["grpc_port"]]
    assert ports == [variables["MINIK8S_GRPC_ENDPOINT"]]
    assert replicated.minik8s("store member list").stdout.count("started, store-") == 3
    line = [sys.executable, str(ROOT / "docs/examples/watch_failover.py"), "120"]
    with subprocess.Popen(line, env=replicated.environment | variables, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout is not None
        assert "writing and watching" in client.stdout.readline()
        printed = replicated.minik8s("fault kill leader", "--times", "2").stdout.splitlines()
        assert "once and in order, across the failover" in client.stdout.read()
    assert client.returncode == 0
    assert len(printed) == 2
    assert all("writes went on after" in row for row in printed)


def test_two_clusters_run_side_by_side_in_one_kubeconfig(replicated: Cluster) -> None:
    def contexts() -> list[str]:
        return [entry["name"] for entry in yaml.safe_load(replicated.kubeconfig.read_text())["contexts"]]

    other = Cluster(replicated.data_directory, "two")
    try:
        other.minik8s("up", *SMALL, "--wait", "240")
        assert contexts() == ["minik8s-one", "minik8s-two"]
        selected = Path(json.loads(replicated.minik8s("env", "--json").stdout)["KUBECONFIG"].partition(":")[0])
        assert "current-context: minik8s-one" in selected.read_text()
        replicated.kubectl("--context", "minik8s-two", "create", "-f", "-", stdin=CONFIG_MAP)
        assert "NotFound" in replicated.kubectl("--context", "minik8s-one", "get", "configmap", "kept", check=False)
        other.down("--delete")
        assert contexts() == ["minik8s-one"]
    finally:
        stop_cluster(other.directory)
    replicated.kubectl("config", "use-context", "minik8s-one")
    replicated.kubectl("get", "nodes")


DATABASE = """
apiVersion: v1
kind: Pod
metadata: {name: db}
spec:
  terminationGracePeriodSeconds: 45
  volumes: [{name: data, hostPath: {path: "DATA"}}]
  containers:
  - name: c
    image: any
    volumeMounts: [{name: data, mountPath: /data}]
    command:
    - sh
    - -c
    - |
      cd /data
      trap '' HUP
      trap 'trap "" TERM; until [ -e may-save ]; do sleep 0.1; done; touch saved; exit' TERM
      touch ready
      while :; do sleep 1000 & wait; done
"""


def test_pod_saves_its_data_although_all_processes_are_told_to_end_at_once(small: Cluster, tmp_path: Path) -> None:
    small.up(*SMALL, "--mount", str(tmp_path))
    small.kubectl("apply", "-f", "-", stdin=DATABASE.replace("DATA", str(tmp_path)))
    wait_until((tmp_path / "ready").exists)
    state = read_state(small.directory)
    components = {task.process for task in state.tasks if task.process}
    for process in (state.supervisor, *components, *find_container_processes(small.directory)):
        process.kill(signal.SIGTERM)
        process.kill(signal.SIGHUP)  # as systemd ends a login
    notes = []

    def let_pod_save(note: str) -> None:
        notes.append(note)
        (tmp_path / "may-save").touch()

    stop_cluster(small.directory, report=let_pod_save)
    assert notes == ["waiting up to 45 s for container c of pod default/db to stop"]
    assert (tmp_path / "saved").exists()
