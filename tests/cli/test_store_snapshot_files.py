"""Each command that reads a backup says what the file is, and what it may lack."""

import asyncio
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from minik8s.cli import backup, restore, store_snapshot
from minik8s.cluster.backups.archive import ArchiveWriter
from minik8s.kit.process.errors import StartError
from minik8s.store.backups.backup import UnconfirmedState, encode_backup
from minik8s.store.backups.restore_member_data import write_member_data
from minik8s.store.etcd_data import refuse_etcd_data
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.tools.cluster_copy.errors import CopyError
from minik8s.tools.cluster_copy.sources.dumps import read_dump
from tests.store.backups.snapshot_files import write_snapshot
from tests.store.whole_members import PUT, WholeMembers

READERS = {
    "status": (store_snapshot.command, "status {file}"),
    "restore": (store_snapshot.command, "restore {file} --data-dir {file}.restored"),
    "check": (backup.command, "--check {file}"),
    "restore-cluster": (restore.command, "{file} --data-dir {file}.clusters"),
}
ADVICE = {
    "snapshot": "minik8s restore FILE --store-only",
    "cluster": "`minik8s restore FILE` restores it",
    "member": "start the member with --force-new-cluster",
    "etcd": "etcd's own tools",
}
OWN_FORMATS = {"snapshot": ("status", "restore", "check"), "cluster": ("check", "restore-cluster")}
MAY_LACK = "may lack acknowledged writes"


def run(reader: str, file: Path) -> Result:
    command, line = READERS[reader]
    return CliRunner().invoke(command, [word.format(file=file) for word in line.split()])


def write_file(kind: str, file: Path) -> Path:
    if kind == "snapshot":
        write_snapshot(file, {b"a": b"1"})
    elif kind == "cluster":
        with file.open("wb") as target:
            ArchiveWriter(target).write_end_marker()
    elif kind == "member":
        write_member_data(StoreStateMachine(), file.parent / "member")
        shutil.copy(*(file.parent / "member/snap").iterdir(), file)
    else:
        file.write_bytes(bytes.fromhex("00000000000000000400000000000000edda0ced0200000000100000").ljust(4096, b"\0"))
    return file


@pytest.mark.parametrize("kind", ADVICE)
def test_each_reader_names_the_command_for_a_file_of_another_format(kind, tmp_path):
    file = write_file(kind, tmp_path / "file")
    for reader in READERS.keys() - OWN_FORMATS.get(kind, ()):
        done = run(reader, file)
        assert done.exit_code == 1, reader
        assert ADVICE[kind] in done.stderr, reader
        assert "corrupt at" not in done.stderr, reader
        assert "is damaged" not in done.stderr, reader
    with pytest.raises(CopyError, match=ADVICE[kind]):
        read_dump(file)


@pytest.mark.parametrize(("kind", "advice"), [("snapshot", "etcdutl snapshot restore"), ("cluster", ADVICE["cluster"])])
def test_member_recognizes_a_backup_in_the_place_of_the_database_of_etcd(kind, advice, tmp_path):
    (tmp_path / "member/snap").mkdir(parents=True)
    write_file(kind, tmp_path / "member/snap/db")
    with pytest.raises(StartError, match=advice):
        refuse_etcd_data(tmp_path)


def test_check_verifies_the_snapshot_of_a_store(tmp_path):
    file = write_file("snapshot", tmp_path / "file")
    assert run("check", file).stdout.startswith("snapshot of a store: revision 3, 1 keys")
    file.write_bytes(file.read_bytes()[:-1])
    done = run("check", file)
    assert done.exit_code == 1
    assert "the file ends within the digest" in done.stderr


@pytest.mark.long
def test_snapshot_without_a_quorum_does_not_pass_for_complete(tmp_path, capfd):
    async def save(address: str, file: Path) -> str:
        await asyncio.to_thread(
            store_snapshot.command.main, ["save", str(file), "--endpoints", address], "", None, False
        )
        return "".join(line for line in capfd.readouterr().err.splitlines() if line.startswith(f"warning: {file}"))

    async def main() -> None:
        async with WholeMembers(tmp_path) as members:
            await members.found("abc")
            leader = next(name for name in "abc" if members[name].service.consensus.is_leader)
            await members[leader].service.put(PUT)
            for name in "abc":
                assert await save(members.addresses[name], tmp_path / "whole") == ""
                assert run("status", tmp_path / "whole").stdout.split(", ")[1] == "2"  # the revision of the write

            await asyncio.gather(*(members.stop(name) for name in "abc" if name != leader))
            assert MAY_LACK in await save(members.addresses[leader], tmp_path / "rescued")

    asyncio.run(main())
    for reader in OWN_FORMATS["snapshot"]:
        done = run(reader, tmp_path / "rescued")
        assert done.exit_code == 0, reader
        assert MAY_LACK in done.stderr, reader
        assert "--force-new-cluster" in done.stderr, reader


@pytest.mark.long
def test_restored_members_start_although_their_flags_say_existing(tmp_path):
    async def main() -> None:
        file = write_snapshot(tmp_path / "file", {b"a": b"1"})
        for name in "abc":
            store_snapshot.command.main(["restore", str(file), f"--data-dir={tmp_path / name}"], "", None, False)
        (tmp_path / "a/wal").mkdir()  # Release 0.8.0 has tried to start this one.
        (tmp_path / "a/wal/LOCK").touch()
        (tmp_path / "a/initial-cluster-state").write_text("existing")
        for _ in range(2):
            async with WholeMembers(tmp_path) as members:
                members.peer_urls = peer_urls
                await members.found("abc", joins=True)
                assert [member.service.mvcc.key_count for member in members.values()] == [1, 1, 1]

    peer_urls = WholeMembers(tmp_path).peer_urls
    asyncio.run(main())


@pytest.mark.parametrize("mark", [None, UnconfirmedState("s1", 2)], ids=["confirmed", "unconfirmed"])
@pytest.mark.parametrize("reader", OWN_FORMATS["snapshot"])
def test_each_reader_warns_only_of_a_snapshot_that_may_lack_writes(reader, mark, tmp_path):
    file = tmp_path / "saved"
    file.write_bytes(b"".join(encode_backup(StoreStateMachine(), mark)))
    result = run(reader, file)
    assert (MAY_LACK in result.output, "warning" in result.stderr) == (bool(mark), bool(mark))
    assert reader != "check" or (MAY_LACK in result.stdout) == bool(mark)


def test_snapshot_of_a_later_release_is_refused_without_a_traceback(tmp_path):
    (tmp_path / "saved").write_bytes(b"minik8s store backup 9\nwhatever follows")
    assert "has format 9" in run("status", tmp_path / "saved").stderr
