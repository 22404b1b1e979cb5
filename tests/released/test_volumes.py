"""Each release writes disks, a snapshot, and the archives of a backup. The present code opens all, and formats none."""

import asyncio
import io
import os
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.client.csi_connection import CsiConnection, CsiConnectionError
from minik8s.cluster.backups import volumes
from minik8s.node.disks.driver_socket import driver_socket_path
from minik8s.wire.csi import csi_pb2 as csi
from tests.chaos.volume_records import check_records, write_record
from tests.helpers.thorough import IS_THOROUGH
from tests.helpers.waiting import until
from tests.node.disks.driver import DEVICE, MIB, USE, Driver, needs_loops, refused
from tests.node.disks.machine import DiskMachine, disk_machine
from tests.released.releases import RELEASES, Release

pytestmark = [pytest.mark.long, needs_loops, pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH")]

USES = {"files": USE, "block": DEVICE, "unused": USE}


async def write_disks(machine: DiskMachine) -> dict[str, str]:
    """Has the driver at the machine's socket make the volumes of USES and a snapshot. Returns their ids."""
    plugin = CsiConnection(str(driver_socket_path(machine.home)))
    await until(lambda: plugin.call(csi.ProbeRequest()), failures=CsiConnectionError)
    ids = {}
    for name, use in USES.items():
        size = {"required_bytes": 32 * MIB}
        made = await plugin.call(csi.CreateVolumeRequest(name=name, capacity_range=size, volume_capabilities=[use]))
        ids[name] = id_ = made.volume.volume_id
        if name != "unused":
            staged = {"volume_id": id_, "staging_target_path": str(machine.staging_path(id_)), "volume_capability": use}
            await plugin.call(csi.NodeStageVolumeRequest(**staged))
            await plugin.call(csi.NodePublishVolumeRequest(target_path=str(machine.target_path(id_)), **staged))
            for number in (1, 2, 3):
                write_record(machine.target_path(id_), name, number)
    taken = await plugin.call(csi.CreateSnapshotRequest(name="s", source_volume_id=ids["files"]))
    await plugin.close()
    return ids | {"snapshot": taken.snapshot.snapshot_id}


def check_disks(machine: DiskMachine, ids: dict[str, str]) -> None:
    refused("FAILED_PRECONDITION", machine.stage, id_=ids["block"])
    back = machine.driver.volume("back", volume_content_source={"snapshot": {"snapshot_id": ids["snapshot"]}})
    for name, id_ in [*((name, ids[name]) for name in USES), ("files", back.volume_id)]:
        machine.stage(id_, USES[name])
        check_records(machine.publish(id_, USES[name]), name, 0 if name == "unused" else 3)
        machine.unpublish(id_)
        machine.unstage(id_)


@pytest.mark.parametrize("release", RELEASES[1:], ids=str)
def test_volumes_snapshots_and_their_backups_of_a_release_open_whole(release: Release, tmp_path_factory) -> None:
    home: Path = tmp_path_factory.mktemp("old")
    release.unpack(home, "src")
    environment = os.environ | {"PYTHONPATH": str(home / "src")}

    def archive(function: str, root: Path) -> io.BytesIO:
        code = "import pathlib, sys; from minik8s.cluster.backups import volumes\n"
        code += f"volumes.{function}(pathlib.Path(sys.argv[1]))"
        return io.BytesIO(subprocess.check_output([sys.executable, "-c", code, root], env=environment))

    (home / "volumes/pvc-1").mkdir(parents=True)
    write_record(home / "volumes/pvc-1", "folder", 1)
    pack = "pack" if release.is_before(0, 11) else "pack_directories"
    volumes.restore_volumes(archive(pack, home / "volumes"), home / "restored")
    check_records(home / "restored/pvc-1", "folder", 1)

    with disk_machine(home) as machine:
        line = [sys.executable, "-c", "from minik8s.cli.main import main; main()", "disks"]
        with subprocess.Popen([*line, "--root-dir", machine.disks, "--kubelets", f"n1={home}"], env=environment) as old:
            try:
                ids = asyncio.run(write_disks(machine))
                saved = archive("pack_disks", machine.disks)
            finally:
                old.kill()
        assert not [*machine.disks.glob("*/*/content.json")] or release.version not in ("0.3.0", "0.4.0")
        machine.power_off()
        machine.power_on()
        check_disks(machine, ids)
        volumes.restore_volumes(saved, machine.root / "restored")
        machine.driver = Driver(machine.root / "restored")
        check_disks(machine, ids)
