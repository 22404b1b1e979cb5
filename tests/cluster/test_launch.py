"""What keeps a cluster from starting is said before anything runs."""

import asyncio
import fcntl
import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.directory import addresses
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.cluster_lock import lock_cluster
from minik8s.cluster.directory.ownership import CLAIM, list_entries
from minik8s.cluster.directory.record import RemoteStoreMember
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.cluster.launch import ClusterLauncher, start_cluster
from minik8s.cluster.processes import supervisor_pool
from minik8s.cluster.startup import own_membership
from minik8s.cluster.startup.progress import StartupProgress
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.kit.machine.facts import MachineFacts
from tests.cluster.factories import wanted
from tests.helpers.scenario import scenario
from tests.store.serving import serving


@pytest.mark.usefixtures("planned_as_root")
def test_changed_machine_address_is_reported_with_a_remedy(tmp_path: Path) -> None:
    known = wanted(engine="oci", advertise_address="192.0.2.1")
    with pytest.raises(StartupError, match=r"--advertise-address 192\.0\.2\.1: this machine does not have it"):
        start_cluster(tmp_path / "a", known, StartupProgress(), 1.0, follow_parent=True)
    assert not (tmp_path / "a").exists()
    resolve_settings(tmp_path / "a", known)
    with pytest.raises(StartupError, match=r"does not have the address 192\.0\.2\.1, .* --advertise-address NEW"):
        start_cluster(tmp_path / "a", known, StartupProgress(), 1.0, follow_parent=True)
    assert list_entries(tmp_path / "a") == [CLAIM, "cluster.json"]


def test_refused_engine_leaves_no_cluster_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("minik8s.cluster.launch.collect_machine_facts", lambda: MachineFacts(missing=("runc",)))
    with pytest.raises(StartupError, match="--engine oci cannot run here: there is no runc"):
        start_cluster(tmp_path / "a", wanted(engine="oci"), StartupProgress(), 1.0, follow_parent=True)
    assert not (tmp_path / "a").exists()


def test_concurrent_up_leaves_a_starting_cluster_alone(tmp_path: Path) -> None:
    directory = tmp_path / "a"
    resolve_settings(directory, wanted())
    starting = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(starting, fcntl.LOCK_EX)
        with pytest.raises(ClusterError, match="another command is changing cluster a"):
            start_cluster(directory, wanted(), StartupProgress(), 1.0, follow_parent=True)
    finally:
        os.close(starting)
    assert list_entries(directory) == [CLAIM, "cluster.json"]


def test_second_up_of_a_new_cluster_writes_no_record_while_the_first_one_holds_the_lock(tmp_path: Path) -> None:
    with lock_cluster(tmp_path / "a", may_create=True), ThreadPoolExecutor(1) as thread:
        second = thread.submit(start_cluster, tmp_path / "a", wanted(), StartupProgress(), 1.0, follow_parent=True)
        assert "another command is changing cluster a" in str(second.exception())
        assert list_entries(tmp_path / "a") == []


def test_network_of_a_starting_cluster_is_reserved(tmp_path: Path) -> None:
    class Starting(StartupProgress):
        def print_line(self, text: str) -> None:
            """Called before there is a supervisor."""
            made = load_cluster(tmp_path / "a")
            assert made
            with pytest.raises(addresses.NoFreeAddressError):
                addresses.find_free_network_number(set(addresses.NETWORKS) - {made.network}, random.Random(1))
            raise StartupError("not today")

    with pytest.raises(StartupError, match="not today"):
        start_cluster(tmp_path / "a", wanted(), Starting(), 1.0, follow_parent=True)


def test_start_that_fails_leaves_the_settings_as_they_were(tmp_path: Path) -> None:
    class Failing(StartupProgress):
        def print_line(self, text: str) -> None:
            if text.startswith("starting"):
                raise StartupError("not today")

    resolve_settings(tmp_path / "a", wanted(nodes=1, extra_config={"apiserver.event-ttl": "2h"}))
    with pytest.raises(StartupError, match="not today"):
        start_cluster(tmp_path / "a", wanted(nodes=2, extra_config={}), Failing(), 1.0, follow_parent=True)
    cluster = load_cluster(tmp_path / "a")
    assert (cluster.nodes, cluster.extra_config) == (1, {"apiserver.event-ttl": "2h"})


def machine_with_another(directory: Path, client_url: str) -> ClusterLauncher:
    settings = wanted(engine="fake", stores=1, apiservers=1, nodes=0, kubeconfig=str(directory.parent / "config"))
    others = {"store-b-0": RemoteStoreMember(peer="https://127.0.0.1:1", client=client_url)}
    cluster = msgspec.structs.replace(resolve_settings(directory, settings), others=others)
    return ClusterLauncher(cluster, directory, StartupProgress())


@pytest.mark.long
@scenario
async def test_machine_does_not_start_if_the_store_of_the_others_lacks_its_member(tmp_path: Path) -> None:
    certificates = ClusterCertificates(machine_with_another(tmp_path / "a", "").cluster, tmp_path / "a/pki")
    async with serving(certificates.store_member_identity("store-0")) as (_, address):
        launcher = machine_with_another(tmp_path / "a", f"https://{address}")
        with pytest.raises(StartupError, match="not part of the control plane of cluster a, as it was removed"):
            await asyncio.to_thread(launcher.start, 0.0, follow_parent=True)


@pytest.mark.long
def test_machine_keeps_running_while_the_store_lacks_a_majority(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(own_membership, "removal_error", lambda cluster, directory: "")
    monkeypatch.setattr(own_membership, "missing_majority_error", lambda cluster, directory: "no majority")
    launcher = machine_with_another(tmp_path / "a", "https://127.0.0.1:1")
    with subprocess.Popen(
        ["sh", "-c", "cat; exec sleep 600"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL
    ) as supervisor:
        monkeypatch.setattr(supervisor_pool, "acquire_supervisor", lambda directory: supervisor)
        try:
            with pytest.raises(StartupError, match=r"no majority\. This machine keeps running"):
                launcher.start(0.0, follow_parent=False)
            assert supervisor.poll() is None
        finally:
            supervisor.kill()
