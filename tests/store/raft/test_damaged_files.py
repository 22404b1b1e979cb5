"""Each file of a killed member, with each kind of damage: it recovers or refuses, and no acknowledged write is lost.

Only the leader and the victim have the last writes. So while the leader is down, they are lost if the victim has
forgotten them and still votes for the third member.
"""

import asyncio
import itertools
import shutil
from pathlib import Path

import pytest

from minik8s.kit.process.errors import StartError
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.raft.members import QUICK, Members, configs

NAMES = ("leader", "victim", "lagging")
SETTINGS = {**QUICK, "snapshot_entries": 30, "keep_entries": 5, "segment_bytes": 700}
WRITES = [b"write %d" % number for number in range(72)]
FILES = {
    "first segment": ("wal/*.wal", 0),
    "middle segment": ("wal/*.wal", -2),
    "last segment": ("wal/*.wal", -1),
    "END": ("wal/END", 0),
    "LOCK": ("wal/LOCK", 0),
    "snapshot": ("snap/*.snap", 0),
    "initial-cluster-state": ("initial-cluster-state", 0),
}
FOLDERS = {"wal": ("wal", 0), "snap": ("snap", 0)}
REPLACEMENTS = ["older", "of leader", "of lagging"]
LEADER = ["leader up", "leader down"]
CASES = [
    *itertools.product(FILES, ["deleted", "cut short", "bit flipped", *REPLACEMENTS], LEADER),
    *itertools.product(FOLDERS, ["deleted", *REPLACEMENTS], LEADER),
]
# An older copy of the whole log looks like that of a member that was down. docs/reference/store.md states this limit.
CASES.remove(("wal", "older", "leader down"))


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    """The folders of the three members, and an older one of the victim."""
    directory = tmp_path_factory.mktemp("members")

    async def write(cluster, commands):
        for command in commands:
            await cluster.nodes["leader"].propose(command)
            await cluster.read("victim")
        for name in cluster.tasks:
            await until(lambda name=name: not cluster.nodes[name]._snapshotter._due.is_set(), "the end of a snapshot")

    async def create():
        async with Members(configs(directory, NAMES, **SETTINGS)) as cluster:
            await write(cluster, WRITES[:35])
            await cluster.read("lagging")
            await until(lambda: any(directory.glob("lagging/snap/*.snap")))
            await cluster.stop("lagging")
            await cluster.stop("victim")
            shutil.copytree(directory / "victim", directory / "older")
            await cluster.start("victim")
            await write(cluster, WRITES[35:])
            end = (directory / "victim/wal/END").read_bytes()
        (directory / "victim/wal/END").write_bytes(end)  # as a kill leaves it

    asyncio.run(create())
    assert len(list(directory.glob("victim/wal/*.wal"))) >= 3
    return directory


def damage_file(directory: Path, file: str, damage: str) -> None:
    pattern, place = (FILES | FOLDERS)[file]
    path = sorted((directory / "victim").glob(pattern))[place]
    if damage == "cut short":
        path.write_bytes(path.read_bytes()[: path.stat().st_size // 2])
    elif damage == "bit flipped":
        data = bytearray(path.read_bytes() or b"\0")
        data[len(data) // 2] ^= 0x80
        path.write_bytes(data)
    else:
        path.rename(directory / "original")
    if damage in REPLACEMENTS:
        # Timing decides where segments end, so another member may have only one. It then is also the middle one.
        source = sorted((directory / damage.removeprefix("of ")).glob(pattern))[place:][0]
        target = path.with_name(source.name) if file == "snapshot" else path
        (shutil.copytree if source.is_dir() else shutil.copy)(source, target)


@pytest.mark.long
@pytest.mark.parametrize(("file", "damage", "leader"), CASES)
@scenario
async def test_member_with_a_damaged_file_recovers_or_refuses(template, tmp_path, file, damage, leader):
    shutil.copytree(template, tmp_path, dirs_exist_ok=True)
    damage_file(tmp_path, file, damage)
    members = configs(tmp_path, NAMES, **SETTINGS)
    async with Members({"lagging": members["lagging"]}) as cluster:
        cluster.configs = members
        if leader == "leader up":
            await cluster.start("leader")
            await cluster.leader()
        for _ in range(2):  # A refusal must not make the next start succeed.
            await cluster.start("victim")
            try:
                assert await cluster.read("victim") == WRITES
                break
            except StartError:
                del cluster.tasks["victim"]
        if "leader" not in cluster.tasks:
            await cluster.start("leader")
        for name in cluster.tasks:
            assert await cluster.read(name) == WRITES
