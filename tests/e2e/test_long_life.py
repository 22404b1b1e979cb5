"""A cluster outlives what it started with: its certificates, the installed version of minik8s, and its nodes."""

import datetime
import shutil
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

import minik8s
from minik8s.cluster.directory.certificate_renewal import list_certificates
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.status import collect_cluster_status
from minik8s.cluster.teardown import stop_cluster
from minik8s.kit.linux.durable_files import write_private_file
from tests.cluster.writer import CONFIGMAPS, Writer, api_of
from tests.e2e.harness import Cluster
from tests.helpers.thorough import IS_THOROUGH
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.long

SMALL = ("--stores", "1", "--apiservers", "1")
PODS = "/api/v1/namespaces/default/pods"


@pytest.fixture
def made(directory: Path) -> Iterator[Cluster]:
    """A cluster that is not started yet."""
    cluster = Cluster(directory, "old")
    yield cluster
    print(cluster.logs())
    stop_cluster(cluster.directory)


def problems(cluster: Cluster) -> list[str]:
    return collect_cluster_status(load_cluster(cluster.directory), cluster.directory).faults


def sign_again(pki: Path, end_s: float, begin_s: float | None = None) -> None:
    """Renew all certificates, with a validity from now until `end_s`."""
    keys = {}
    for name in ("ca", "etcd-ca", "front-proxy-ca"):
        subject = x509.load_pem_x509_certificate((pki / f"{name}.crt").read_bytes()).subject
        keys[subject] = serialization.load_pem_private_key((pki / f"{name}.key").read_bytes(), None)
    begin, end = (datetime.datetime.fromtimestamp(at_s, datetime.UTC) for at_s in (begin_s or time.time() - 1, end_s))
    for file in (each.file for each in list_certificates(pki) if each.renewed_by != "nobody"):
        old = x509.load_pem_x509_certificate(file.read_bytes())
        new = x509.CertificateBuilder(
            old.issuer, old.subject, old.public_key(), x509.random_serial_number(), begin, end
        )
        for extension in old.extensions:
            new = new.add_extension(extension.value, extension.critical)
        write_private_file(file, new.sign(keys[old.issuer], hashes.SHA256()).public_bytes(serialization.Encoding.PEM))


def run_a_pod(cluster: Cluster, name: str) -> None:
    """It takes the scheduler, a kubelet and the metrics server, and the API server's connections to the last two."""
    api = api_of(cluster.directory)
    container = {"name": "c", "image": "any", "command": ["sh", "-c", "echo here; exec sleep 1000"]}
    api.create(PODS, {"metadata": {"name": name}, "spec": {"containers": [container]}})
    wait_until(lambda: "here" in api.get_text(f"{PODS}/{name}/log"), f"the log of {name}", failures=Exception)
    metrics = f"/apis/metrics.k8s.io/v1beta1/namespaces/default/pods/{name}"
    wait_until(lambda: api.get(metrics), f"the metrics of {name}", failures=Exception)


def test_cluster_works_under_writes_while_its_certificates_are_renewed_and_expire(made: Cluster) -> None:
    renewals, life_s = (5, 60) if IS_THOROUGH else (1, 44)
    pki = made.directory / "pki"
    record = resolve_settings(made.directory, RequestedSettings(name=made.name, nodes=1))
    ClusterCertificates(record, pki).issue_all()
    end_s = time.time() + life_s
    sign_again(pki, end_s)

    def renew(number: int) -> None:
        """Renew the certificates half a life before their end. The last ones last until the test is over."""
        due_s = end_s + (number - 1) * life_s / 2
        wait_until(lambda: time.time() > due_s, "the time of the renewal", within_s=10 * life_s)
        sign_again(pki, due_s + (life_s if number < renewals - 1 else 3600))

    with ThreadPoolExecutor(1) as thread:
        renewed = [thread.submit(renew, number) for number in range(renewals)]
        made.up()
        processes = made.processes()
        writer = Writer(api_of(made.directory, keep_alive=True))
        with writer.writing(pause_s=0.05):
            for number, renewal in enumerate(renewed):
                renewal.result()
                expired_s = end_s + number * life_s / 2 + 1
                wait_until(lambda at_s=expired_s: time.time() > at_s, "the old certificates to expire")
                writer.until_more()
                run_a_pod(made, f"pod-{number}")
    assert writer.failures == []
    stored = {each["metadata"]["name"] for each in api_of(made.directory).get(CONFIGMAPS, timeout_s=60)["items"]}
    assert stored >= set(writer.acknowledged)
    wait_until(lambda: not problems(made), lambda: str(problems(made)))
    assert made.processes() == processes
    assert [log.name for log in (made.directory / "logs").glob("*.log") if "Unauthorized" in log.read_text()] == []
    print(f"{len(writer.acknowledged)} writes during {renewals} renewals")

    # New connections between the store's members use the last certificates, too.
    processes["store-0"].kill(signal.SIGKILL)
    wait_until(lambda: made.processes().get("store-0") not in (None, processes["store-0"]) and not problems(made))


@pytest.mark.parametrize("engine", ["fake", "process"] if IS_THOROUGH else ["fake"])
def test_running_cluster_survives_expiry_installation_and_upgrade_and_then_loses_a_node(
    made: Cluster, engine: str
) -> None:
    site = made.data_directory / "site"
    shutil.copytree(Path(minik8s.__file__).parent, site / "minik8s")
    made.environment["PYTHONPATH"] = str(site)
    made.up(*SMALL, "--nodes", "2", "--engine", engine)

    sign_again(made.directory / "pki", time.time() - 3600, begin_s=time.time() - 7200)
    assert (
        f"its certificates have expired: minik8s up --name old --data-dir {made.data_directory} renews them"
        in problems(made)
    )
    assert "renewed certificates" in made.minik8s("up", "--wait", "30").stdout

    # Any module of this version that is imported from now on fails.
    for module in site.rglob("*.py"):
        module.write_text("raise ImportError('of another version')")
    before = made.processes()
    del before["supervisor"]
    for process in before.values():
        process.kill(signal.SIGKILL)
    wait_until(lambda: not set(made.processes().values()) & set(before.values()), "the end of all components")
    wait_until(lambda: not problems(made), lambda: str(problems(made)), within_s=60)
    del made.environment["PYTHONPATH"]

    config = yaml.safe_load(made.kubeconfig.read_text())
    config["contexts"][0]["context"]["namespace"] = "shop"
    config["contexts"].append({"name": "staging", "context": {"cluster": "elsewhere"}})
    config["current-context"] = "staging"
    made.kubeconfig.write_text(yaml.safe_dump(config))
    made.minik8s("upgrade")
    assert yaml.safe_load(made.kubeconfig.read_text()) == config

    made.down()
    (line,) = (line for line in made.up("--nodes", "1").stdout.splitlines() if "nodes Ready" in line)
    assert line.endswith(" node-0")
    nodes = {node["metadata"]["name"]: node for node in api_of(made.directory).get("/api/v1/nodes")["items"]}
    if former := nodes.get("node-1"):  # The cloud controller deletes it.
        assert {"NoSchedule"} <= {taint["effect"] for taint in former["spec"]["taints"]}


def test_fork_refuses_what_it_cannot_do_and_does_not_start_empty_after_a_kill(made: Cluster) -> None:
    fork = Cluster(made.data_directory, "fork")
    made.up(*SMALL, "--nodes", "1", "--engine", "fake")
    try:
        made.minik8s("snapshot save", "prepared")
        made.down()
        fork.minik8s("snapshot fork", "prepared")
        for command in ("store member add", "upgrade"):
            assert "is a fork, whose" in fork.minik8s(command, check=False).stdout
        process = fork.processes()["supervisor"]
        process.kill(signal.SIGKILL)
        wait_until(lambda: not process.is_alive(), "the end of the fork")
        assert "cluster fork has lost its data: it is a fork" in fork.up(check=False).stdout
    finally:
        stop_cluster(fork.directory)
        stop_cluster(made.data_directory / ".snapshots/prepared")
