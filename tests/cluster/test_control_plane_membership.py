"""Control planes on three machines, any of which may be lost: the first one, too."""

import json
import random
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import msgspec
import pytest

from minik8s.cluster.backups.contents import read_backup_contents
from minik8s.cluster.directory import node_record
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster, save_cluster
from minik8s.cluster.directory.known_members import with_known_members
from minik8s.cluster.directory.record_files import RECORD
from minik8s.cluster.loadbalancer.apiservers import SLICES
from tests.chaos.machines import Load, Losses, judge
from tests.cluster.writer import CONFIGMAPS, api_of
from tests.e2e.harness import MINIK8S, ROOT, run
from tests.e2e.machines import FAULT, Machine, connected
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.skipif(bool(FAULT), reason=FAULT)]

FIRST = "192.0.2.1"
DEFAULT, INGRESSES = "/api/v1/namespaces/default", "/apis/networking.k8s.io/v1/namespaces/default/ingresses"
ENDPOINT = "192.0.2.100"
PATIENT = ("--wait", "240")
SMALL = ("--stores", "1", "--apiservers", "1", "--nodes", "0", *PATIENT)


@pytest.fixture
def machines() -> Iterator[list[Machine]]:
    with (
        tempfile.TemporaryDirectory(prefix="m8s-") as directory,  # a short path: unix sockets live below it
        connected(Path(directory), "a", "b", "c") as made,
    ):
        yield made


@contextmanager
def writing(machine: Machine) -> Iterator[Path]:
    """A client on that machine; in the file is what was acknowledged."""
    acknowledged_file = machine.data_directory / "acknowledged"
    with acknowledged_file.open("w") as output, (machine.data_directory / "writer.log").open("w") as errors:
        line = machine.line(sys.executable, "-m", "tests.cluster.writer", str(machine.directory))
        process = subprocess.Popen(line, stdout=output, stderr=errors, cwd=ROOT)
        try:
            yield acknowledged_file
        finally:
            process.terminate()
            process.wait()


@contextmanager
def small_disk(place: Path) -> Iterator[Path]:
    """With room for some files of a page."""
    place.mkdir()
    run(["mount", "-t", "tmpfs", "-o", "size=24k", "tmpfs", str(place)])
    try:
        yield place
    finally:
        run(["umount", str(place)])


def until_more(acknowledged_file: Path) -> None:
    """Wait for a write that begins after this."""
    count = len(acknowledged_file.read_text().splitlines()) + 1
    wait_until(lambda: len(acknowledged_file.read_text().splitlines()) > count, "writes to go on")


def invite(machine: Machine) -> list[str]:
    """What another one has to call."""
    _, *line = machine.minik8s("token create", "--control-plane").split()
    return [*line, *PATIENT]


def lead_to(chosen: Machine, machines: list[Machine]) -> None:
    """Have the endpoint be an address of that machine, as keepalived does."""
    for machine in machines:
        machine.run("ip", "address", "delete", f"{ENDPOINT}/24", "dev", "eth0", check=False)
        machine.run("ip", "neighbour", "flush", "all")
    chosen.run("ip", "address", "add", f"{ENDPOINT}/24", "dev", "eth0")


def items(machine: Machine, path: str) -> list[dict[str, Any]]:
    """The objects at a path, as that machine's API says."""
    return machine.there(lambda: api_of(machine.directory).get(path, timeout_s=60)).result()["items"]


def names(machine: Machine, path: str) -> set[str]:
    return {item["metadata"]["name"] for item in items(machine, path)}


def kubectl(machine: Machine, *what: str) -> str:
    return machine.run(MINIK8S, "kubectl", "--kubeconfig", str(machine.kubeconfig), *what)


def balancer(machine: Machine, path: str) -> list[dict[str, str]]:
    """Where the first object at a path is reached from outside, as its status says."""
    return items(machine, path)[0]["status"]["loadBalancer"].get("ingress") or []


def left_out(machine: Machine) -> int:
    """How many API servers Services pass over."""
    endpoints = [one["endpoints"][0] for one in items(machine, SLICES)]
    return sum(endpoint["conditions"]["ready"] is False for endpoint in endpoints)


def test_three_machine_control_plane_survives_losing_the_first_machine_under_load(machines: list[Machine]) -> None:
    first, second, third = machines
    lead_to(first, machines)
    address = ("--advertise-address", FIRST, "--control-plane-endpoint", ENDPOINT)
    first.minik8s("up", "--engine", "oci", *address, *SMALL)
    join, *invitation = invite(first)
    assert invitation[0] == f"{ENDPOINT}:6443"
    print(second.minik8s(join, *invitation, "--node-name", "b", "--node"))

    for wrong, why in (
        (["--certificate-key", "00" * 32], "does not match this token"),
        (["--node-name", "b"], "b (192.0.2.2) is part of the control plane"),
        (["--token", "abcdef.0123456789abcdef"], "is invalid for this cluster or it has expired"),
        (["--node-ip", "192.0.2.99"], "this machine does not have the address 192.0.2.99"),
    ):
        refusal = third.minik8s(join, *invitation, "--node-name", "c", *wrong, check=False)
        assert why in refusal
        assert not third.directory.exists()
    with small_disk(third.data_directory / "disk") as disk:
        refusal = third.minik8s(join, *invitation, "--node-name", "c", "--data-dir", str(disk), check=False)
        assert "is full, and the cluster was removed: free some space" in refusal
        assert not (disk / third.name).exists()
    print(third.minik8s(join, *invitation, "--node-name", "c", "--extra-config", "dns.log-level=debug"))
    assert json.loads((third.directory / RECORD).read_text())["extra_config"]["dns.log-level"] == "debug"

    assert "several machines" in first.minik8s("fault cut", "store-0", check=False)
    for role in ("leader", "follower"):
        answer = second.minik8s("fault slow-disk", role, "--by=1ms", "--for=0s", check=False)
        assert "the disk of store-b-0" in answer or "store-b-0 on this machine is not" in answer

    load = Load(machines, random.Random(1), order_every_s=2.0)
    losses = Losses(machines, load.recorder, lambda machine: lead_to(machine, machines))
    with load.working():
        losses.next()
        losses.next()
    outcome = judge(load, losses.done, first.data_directory / "history.jsonl")
    assert outcome.is_good, outcome.report.violations
    assert outcome.report.acked and outcome.orders and {loss.how for loss in losses.done} == {"cut", "kill"}

    lead_to(first, machines)
    with writing(third) as acknowledged_file:
        until_more(acknowledged_file)
        first.run("ip", "link", "set", "eth0", "down")
        first.processes()["supervisor"].kill(signal.SIGKILL)
        until_more(acknowledged_file)
        lead_to(second, machines)
        wait_until(lambda: left_out(third) == 1, "the lost API server to be left out")
        # Others have its cloud controller and its ingress controller, too.
        kubectl(third, "create", "service", "loadbalancer", "web", "--tcp=80")
        kubectl(third, "create", "ingress", "web", "--rule=web.example/*=web:80")
        wait_until(lambda: balancer(third, f"{DEFAULT}/services?fieldSelector=metadata.name=web"), "an address")
        wait_until(lambda: balancer(third, INGRESSES), "an ingress controller that leads")
        (at,) = balancer(third, INGRESSES)
        assert "503" in third.run("curl", "-si", "-H", "Host: web.example", at["ip"])
        print(third.minik8s("remove-machine", FIRST))
        until_more(acknowledged_file)

        # It comes back as a new one, by way of another.
        first.minik8s("down", "--delete")
        first.run("ip", "link", "set", "eth0", "up")
        join, *invitation = invite(second)
        print(first.minik8s(join, *invitation, "--node-name", "a"))
        lead_to(first, machines)
        print(second.minik8s("leave"))
        until_more(acknowledged_file)
    acknowledged = set(acknowledged_file.read_text().split())
    for machine in (first, third):
        assert names(machine, CONFIGMAPS) >= acknowledged
    assert names(first, "/api/v1/nodes") == set()
    assert "store-a-0" in first.minik8s("status")

    # One of two is lost for good, and then the other one, too.
    third.run("ip", "link", "set", "eth0", "down")
    first.minik8s("down")
    print(said := first.minik8s("up", "--force-new-cluster", *PATIENT))
    assert "removed c from the control plane" in said
    assert "removed b from" not in said
    lead_to(second, machines)
    file = str(first.data_directory / "backup")
    print(first.minik8s("backup", file))
    first.minik8s("down", "--delete")
    assert "this machine does not have the address" in second.minik8s("restore", file, check=False)
    print(second.minik8s("restore", file, "--advertise-address", "192.0.2.2", *PATIENT))
    assert names(second, CONFIGMAPS) >= acknowledged
    assert len(names(second, SLICES)) == 1


def try_to_remove_only_the_member(machine: Machine, name: str) -> bool:
    """Asks the machine's store to remove a member, as any client could. Returns whether the member is gone."""
    record = load_cluster(machine.directory)
    identity = ClusterCertificates(record, machine.directory / "pki").store_client_identity()
    flags = ["--endpoints", *record.store_urls, "--cacert", str(identity.ca_file)]
    flags += ["--cert", str(identity.cert_file), "--key", str(identity.key_file)]
    machine.run(MINIK8S, "store", "member", "remove", name, *flags, check=False)
    members = machine.run(MINIK8S, "store", "member", "list", *flags, check=False)
    return record.store_names[0] in members and name not in members


def test_machines_know_each_other_return_in_any_order_and_stay_out_once_removed(machines: list[Machine]) -> None:
    first, second, third = machines
    first.minik8s("up", "--engine", "oci", "--advertise-address", FIRST, *SMALL, "--nodes", "1")
    join, *invitation = invite(first)
    second.minik8s(join, *invitation, "--node-name", "b")
    third.minik8s(join, *invitation, "--node-name", "c", "--node")
    wait_until(lambda: len(with_known_members(load_cluster(first.directory), first.directory).others) == 2)

    file = second.data_directory / "backup"
    second.minik8s("backup", str(file))
    with file.open("rb") as source:
        assert read_backup_contents(source).cluster.nodes == 1

    # While a machine is off, it must not found a second store, and another node gets its pod range.
    third.minik8s("down")
    for line in (["restore", str(file), "--store-only"], ["up", "--force-new-cluster"]):
        assert "have a majority" in third.minik8s(*line, check=False)
    former_range = node_record.load(third.directory).pod_cidr
    kubectl(first, "delete", "node", "c")
    successor = {"metadata": {"name": "d"}, "spec": {"podCIDR": former_range}}
    first.there(lambda: api_of(first.directory).create("/api/v1/nodes", successor)).result()
    third.minik8s("up", *PATIENT)
    ranges = {node["metadata"]["name"]: node["spec"]["podCIDR"] for node in items(first, "/api/v1/nodes")}
    assert former_range != node_record.load(third.directory).pod_cidr == ranges["c"]

    # A power cut, in which the first machine's member loses its data.
    for machine in machines:
        for process in machine.processes().values():
            process.kill(signal.SIGKILL)
    shutil.rmtree(first.directory / "store-0")
    said = second.minik8s("up", "--wait", "5", check=False)
    assert "no majority of its 3 members: run minik8s up on the other machines (192.0.2.1, 192.0.2.3)" in said
    third.minik8s("up", *PATIENT)
    assert "store-0 is not healthy" in first.minik8s("up", *PATIENT)
    assert "repaired" in first.minik8s("store member repair", "store-0", *PATIENT)

    # A removal that was interrupted after its first step.
    third.minik8s("down")
    wait_until(lambda: try_to_remove_only_the_member(second, "store-c-0"), "the removal of the member")
    slice_ = {"metadata": {"name": "kubernetes-192.0.2.3-1", "labels": {"kubernetes.io/service-name": "kubernetes"}}}
    slice_ |= {"addressType": "IPv4", "endpoints": [{"addresses": ["192.0.2.3"]}]}
    second.there(lambda: api_of(second.directory).create(SLICES.partition("?")[0], slice_)).result()
    second.minik8s("remove-machine", "192.0.2.3")
    assert "there is no other machine" in second.minik8s("remove-machine", "192.0.2.2", check=False)
    assert "is not part of the control plane of cluster e2e, as it was removed" in third.minik8s("up", check=False)

    # A join that was killed before the store had the member leaves the same, but for the record.
    save_cluster(msgspec.structs.replace(load_cluster(third.directory), changing="store-c-0"), third.directory)
    assert "its join or leave was interrupted" in third.minik8s("up", check=False)
    assert not third.processes()
    assert not [name for name in names(second, SLICES) if "192.0.2.3" in name]
    third.minik8s("leave")
    assert not third.directory.exists()
