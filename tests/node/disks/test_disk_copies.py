"""A copy has room, is a state that its disk has had, survives a power failure, and leaves nothing frozen."""

import asyncio
import subprocess

import pytest

from minik8s.client.csi_connection import CsiConnection
from minik8s.kit.time.clock import SystemClock
from minik8s.node.disks import disk_copies, disk_locks, volume_store
from minik8s.node.disks.driver import DisksDriver
from minik8s.node.disks.driver_socket import driver_socket_path
from minik8s.node.disks.errors import CsiError
from minik8s.wire.csi import csi_pb2 as csi
from tests.control.apiserver.harness import running
from tests.helpers.scenario import scenario
from tests.helpers.waiting import until
from tests.node.disks.driver import DEVICE, MIB, USE, needs_loops, refused
from tests.node.disks.machine import disk_machine, is_frozen, replaced_program, write_synced

pytestmark = needs_loops


def restored(machine, snapshot):
    return machine.driver.volume("back", volume_content_source={"snapshot": {"snapshot_id": snapshot.snapshot_id}})


def test_a_ready_snapshot_survives_a_power_failure(machine):
    id_ = machine.driver.volume().volume_id
    (machine.stage(id_) / "file").write_text("kept")
    taken = machine.driver.CreateSnapshot(name="s", source_volume_id=id_).snapshot
    machine.cut_power()
    machine.power_off()
    machine.power_on()
    assert (machine.stage(restored(machine, taken).volume_id) / "file").read_text() == "kept"


def test_a_copy_that_does_not_fit_is_refused_before_it_begins(tmp_path):
    with disk_machine(tmp_path, 32 * MIB) as machine:
        id_ = machine.driver.volume().volume_id
        (machine.stage(id_) / "file").write_bytes(b"x" * (15 * MIB))
        with replaced_program(tmp_path, "cp", f"touch {tmp_path}/begun; exit 1"):
            refused("RESOURCE_EXHAUSTED", machine.driver.CreateSnapshot, name="s", source_volume_id=id_)
            source = {"volume": {"volume_id": id_}}
            refused("RESOURCE_EXHAUSTED", machine.driver.volume, name="c", volume_content_source=source)
            with pytest.raises(OSError, match="MiB are free"), volume_store.consistent_disk_copy(machine.disk(id_)):
                pass
        assert not (tmp_path / "begun").exists()


def test_a_block_volume_is_copied_only_if_nothing_is_written_meanwhile(machine):
    id_ = machine.driver.volume().volume_id
    machine.stage(id_, DEVICE)
    device = machine.publish(id_, DEVICE)
    with replaced_program(machine.home, "cp", f'$real "$@"; echo busy | dd of={device} conv=fsync'):
        with pytest.raises(CsiError, match="a pod is writing"):
            machine.driver.CreateSnapshot(name="s", source_volume_id=id_)
        with pytest.raises(OSError, match="a pod is writing"), volume_store.consistent_disk_copy(machine.disk(id_)):
            pass
    write_synced(device, b"idle")
    taken = machine.driver.CreateSnapshot(name="s", source_volume_id=id_).snapshot
    assert machine.disk(restored(machine, taken).volume_id).read_bytes()[:4] == b"idle"


@pytest.mark.parametrize("signal", ["TERM", "KILL"])
def test_a_copy_whose_programs_are_ended_thaws_the_disk(machine, signal):
    id_ = machine.driver.volume().volume_id
    place = machine.stage(id_)
    with replaced_program(machine.home, "cp", f"kill -{signal} $PPID $$"), pytest.raises(OSError, match="failed"):
        machine.driver.CreateSnapshot(name="s", source_volume_id=id_)
    assert not is_frozen(place)


def test_a_disk_that_its_user_has_frozen_is_copied_and_stays_frozen(machine):
    id_ = machine.driver.volume().volume_id
    place = machine.stage(id_)
    (place / "file").write_text("kept")
    subprocess.run(["fsfreeze", "--freeze", place], check=True)
    taken = machine.driver.CreateSnapshot(name="s", source_volume_id=id_).snapshot
    volume_store.thaw_abandoned_disks(machine.disks)
    assert is_frozen(place)
    assert (machine.stage(restored(machine, taken).volume_id) / "file").read_text() == "kept"


def test_a_clone_has_all_of_a_disk_whose_growth_was_not_recorded(machine):
    id_ = machine.driver.volume().volume_id
    write_synced(machine.disk(id_), b"end", 40 * MIB)
    clone = machine.driver.volume("clone", volume_content_source={"volume": {"volume_id": id_}})
    assert machine.disk(clone.volume_id).read_bytes()[40 * MIB :] == b"end"


def test_a_repeated_restore_succeeds_after_its_snapshot_was_deleted(machine):
    taken = machine.driver.CreateSnapshot(name="s", source_volume_id=machine.driver.volume().volume_id).snapshot
    first = restored(machine, taken)
    machine.driver.DeleteSnapshot(snapshot_id=taken.snapshot_id)
    assert restored(machine, taken) == first


@pytest.mark.long
@scenario
async def test_the_driver_thaws_what_was_left_frozen_and_serves_others_while_a_disk_is_busy(machine):
    id_ = machine.driver.volume().volume_id
    place, mark = machine.stage(id_), machine.disk(id_).with_name(disk_copies.FROZEN_MARK)
    mark.touch()  # as a copy that was killed with its driver
    subprocess.run(["fsfreeze", "--freeze", place], check=True)
    socket = driver_socket_path(machine.home / "kubelet")
    async with running(DisksDriver(machine.disks, "m", {"n1": machine.home / "kubelet"}, SystemClock()).run()):
        await until(socket.exists)
        assert not is_frozen(place)
        plugin = CsiConnection(str(socket))
        with disk_locks.locked(mark.parent, "it"):  # as a backup that is then killed
            mark.touch()
            subprocess.run(["fsfreeze", "--freeze", place], check=True)
            growth = csi.ControllerExpandVolumeRequest(volume_id=id_, capacity_range={"required_bytes": 64 * MIB})
            waiting = asyncio.ensure_future(plugin.call(growth))
            await plugin.call(csi.ProbeRequest())
            await plugin.call(csi.CreateVolumeRequest(name="other", volume_capabilities=[USE]))
            assert not waiting.done()
        await waiting
        assert not is_frozen(place)
        with disk_locks.locked(mark.parent, "it"):
            mark.touch()
            subprocess.run(["fsfreeze", "--freeze", place], check=True)
        await until(lambda: not mark.exists())
        assert not is_frozen(place)
        await plugin.close()
