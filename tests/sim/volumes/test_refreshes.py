"""The refreshes of a node's pods share one list of the volumes, which decides nothing that a newer one could change."""

import asyncio
import shutil
from pathlib import Path

import pytest

from tests.node.kubelet.volumes.machine_files import locked_directory
from tests.sim.control.steered import in_virtual_time
from tests.sim.volumes.machine import Claim, Machine, Writer


@pytest.fixture
def locked(tmp_path, monkeypatch) -> Path:
    return locked_directory(tmp_path, monkeypatch)


@pytest.fixture
def machine(tmp_path) -> Machine:
    machine = Machine(tmp_path, "current")
    machine.start_kubelet("node-0")
    machine.start_kubelet("node-1")
    return machine


async def start(machine: Machine, name: str, path: Path, node: str = "node-0") -> Writer:
    """Starts a pod with a new volume, and lets it write."""
    machine.claims[name] = Claim(name, name, path, "ReadWriteOnce", "current", created_s=2000)
    writer = Writer(name, machine.claims[name], node, known_state="living")
    machine.writers.append(writer)
    assert await machine.start_container(writer)
    (writer.directory / name).touch()
    return writer


def reasons(machine: Machine, writer: Writer) -> set[str]:
    return {reason for pod, reason, _ in machine.events if pod == writer.uid}


@in_virtual_time
async def test_refresh_neither_lists_the_volumes_nor_reads_the_records_of_others(machine, locked):
    writers = [await start(machine, f"db-{number}", locked / f"data-{number}") for number in range(5)]
    (record,) = [file for file in machine.directory.glob("volumes/*/.volumes/*") if '"db-4"' in file.read_text()]
    record.write_text('{"format": 3}')  # Whoever reads it fails.
    machine.lists = 0
    for writer in writers[:4]:
        await machine.refresh_volumes(writer)
    assert machine.lists == 0


@in_virtual_time
async def test_running_pod_learns_of_a_later_volume_after_the_period(machine, locked):
    first = await start(machine, "one", locked / "data")
    await start(machine, "two", locked / "data", "node-1")
    await asyncio.sleep(machine.kubelets["node-0"].refresh_s)
    await machine.refresh_volumes(first)
    assert "HostPathNotShared" in reasons(machine, first)


@in_virtual_time
async def test_refresh_does_not_offer_the_files_of_a_volume_that_its_list_lacks(machine, locked):
    first = await start(machine, "one", locked / "data")
    (first.directory / "one").unlink()
    await start(machine, "two", locked / "data", "node-1")
    await machine.refresh_volumes(first)
    assert "HostPathHidden" not in reasons(machine, first)


@in_virtual_time
async def test_refresh_does_not_place_a_volume_on_the_files_of_one_that_its_list_lacks(machine, locked):
    first = await start(machine, "one", locked / "data")
    (first.directory / "one").unlink()
    await start(machine, "two", locked / "data", "node-1")
    shutil.rmtree(machine.directory / "volumes/host-paths-node-0/.volumes")  # A full disk has left it without a record.
    await machine.refresh_volumes(first)
    (link,) = machine.directory.glob("kubelet-node-0/pods/one.0/volumes/*/v")
    assert link.readlink() == first.directory


@in_virtual_time
async def test_first_mount_does_not_use_the_list_of_an_earlier_one(machine, locked):
    await start(machine, "unrelated", locked / "other")
    first = await start(machine, "one", locked / "data", "node-1")
    second = await start(machine, "two", locked / "data")
    assert second.directory != first.directory
