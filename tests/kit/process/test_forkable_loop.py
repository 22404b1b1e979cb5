"""A process that forks while its event loop runs."""

import asyncio
import os
import socket
from pathlib import Path

import pytest

from minik8s.kit.process.forkable_loop import ForkableLoop, reopen_files_under


async def _serve_upper_case(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while line := await reader.readline():
        writer.write(line.upper())


async def _conversation(kept: socket.socket, folder: Path, path: str) -> list[object]:
    """Connect to two servers of this process, fork, and continue. Returns what the process finds."""
    loop = asyncio.get_running_loop()
    assert isinstance(loop, ForkableLoop)
    await asyncio.start_server(_serve_upper_case, "127.99.0.1", 80)
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(path)
    await asyncio.start_unix_server(_serve_upper_case, sock=listener)
    links = [await asyncio.open_connection("127.99.0.1", 80), await asyncio.open_unix_connection(path)]
    for reader, writer in links:
        writer.write(b"first\n")
        assert await reader.readline() == b"FIRST\n"
    before = loop.addresses["127.99.0.1", 80]
    log = Path("log").open("a")  # noqa: SIM115
    # These lines are on their way when the process forks.
    for _, writer in links:
        writer.write(b"sent before\n")
    done, ready = os.pipe()
    if is_child := not os.fork():
        os.chdir(folder)
        reopen_files_under(folder.parent, folder)
        loop.continue_in_child(kept)
        os.write(ready, b"!")
    else:
        os.read(done, 1)
    found: list[object] = []
    for reader, writer in links:
        writer.write(b"sent after\n")
        found += [await reader.readline(), await reader.readline()]
    reader, writer = await asyncio.open_connection("127.99.0.1", 80)
    writer.write(b"new\n")
    found += [await reader.readline(), (loop.addresses["127.99.0.1", 80] == before) is not is_child]
    log.write("child" if is_child else "parent")
    log.close()
    for _, each in (*links, (reader, writer)):
        each.close()
        await each.wait_closed()
    return [is_child, *found]


def test_forked_parent_and_child_keep_running_with_separate_sockets_and_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "child"
    folder.mkdir()
    monkeypatch.chdir(tmp_path)
    ours, theirs = socket.socketpair()
    with asyncio.Runner(loop_factory=ForkableLoop) as runner:
        is_child, *found = runner.run(_conversation(theirs, folder, "server.sock"))
        if is_child:
            theirs.sendall(repr(found).encode())
            os._exit(0)
    theirs.close()
    expected = [b"SENT BEFORE\n", b"SENT AFTER\n"] * 2 + [b"NEW\n", True]
    assert found == expected
    assert ours.recv(1000).decode() == repr(expected)
    os.wait()
    assert (tmp_path / "log").read_text() == "parent"
    assert (folder / "log").read_text() == "child"
