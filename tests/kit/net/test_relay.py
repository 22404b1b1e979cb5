"""The TCP relay, with connections that break."""

import asyncio
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from minik8s.kit.net.relay import RelayConnection, join_connections, parse_sockaddr
from tests.helpers.waiting import wait_until
from tests.node.proxy.conftest import run as run


def test_original_destination_is_parsed_from_a_sockaddr_struct() -> None:
    assert parse_sockaddr(bytes.fromhex("0200 01bb 01020304 0000000000000000")) == ("1.2.3.4", 443)


async def relayed_connection() -> tuple[socket.socket, RelayConnection]:
    """The remote end of a TCP connection, and the relay's end."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        remote, side = socket.create_connection(listener.getsockname()), RelayConnection()
        await asyncio.get_running_loop().connect_accepted_socket(lambda: side, listener.accept()[0])
    remote.setblocking(False)
    return remote, side


def test_joining_a_connection_that_has_broken_resets_the_other_one(run):
    async def scenario():
        (client, near), (server, far) = await relayed_connection(), await relayed_connection()
        with client, server:
            far.data_received(b"greeting")
            near.transport.abort()
            await asyncio.sleep(0)
            near.connection_lost(ConnectionResetError())
            join_connections(near, far)
            with pytest.raises(ConnectionResetError):
                await asyncio.get_running_loop().sock_recv(server, 100)

    run(scenario)


def test_response_before_a_reset_is_passed_on_although_a_write_fails_first(run):
    async def scenario():
        (client, near), (server, far) = await relayed_connection(), await relayed_connection()
        join_connections(near, far)
        far.transport.pause_reading()
        with client:
            server.send(b"401")
            server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
            server.close()
            client.send(b"upload")
            assert await asyncio.get_running_loop().sock_recv(client, 100) == b"401"
            with pytest.raises(ConnectionResetError):
                await asyncio.get_running_loop().sock_recv(client, 100)

    run(scenario)


RELAY_PROGRAM = """
import asyncio, socket, sys, uvloop
from minik8s.kit.net.relay import connect_socket, relay_accepted_socket

async def main():
    listener = socket.create_server(("127.0.0.1", 0))
    print(listener.getsockname()[1], flush=True)
    connecting = connect_socket(socket.socket(), ("127.0.0.1", int(sys.argv[2])), 60)
    await relay_accepted_socket(listener.accept()[0], connecting)
    await asyncio.Event().wait()

{"asyncio": asyncio, "uvloop": uvloop}[sys.argv[1]].run(main())
"""


@contextmanager
def relay_process(loop: str) -> Iterator[tuple[subprocess.Popen[bytes], socket.socket, socket.socket]]:
    """Yields the process, its client and its server."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        argv = [sys.executable, "-c", RELAY_PROGRAM, loop, str(listener.getsockname()[1])]
        with subprocess.Popen(argv, stdout=subprocess.PIPE) as process:
            try:
                address = "127.0.0.1", int(process.stdout.readline())
                with socket.create_connection(address) as client, listener.accept()[0] as server:
                    yield process, client, server
            finally:
                process.kill()


def test_stream_does_not_look_complete_if_its_relay_is_killed():
    with relay_process("uvloop") as (process, client, server):
        server.send(b"part")
        assert client.recv(100) == b"part"
        process.kill()
        for end in (client, server):
            with pytest.raises(ConnectionResetError):
                end.recv(100)


@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_reset_is_passed_on_by_a_relay_that_resets_at_its_exit(loop):
    with relay_process(loop) as (_, client, server):
        server.send(b"part")
        assert client.recv(100) == b"part"
        server.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
        server.close()
        with pytest.raises(ConnectionResetError):
            client.recv(100)


@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_reader_gets_all_data_that_was_on_its_way_when_both_sides_had_ended(loop):
    data = bytes(500_000)  # more than the client's buffer takes
    with relay_process(loop) as (process, client, server):
        client.shutdown(socket.SHUT_WR)
        assert server.recv(1) == b""
        descriptors = Path(f"/proc/{process.pid}/fd")
        count = len(list(descriptors.iterdir()))
        server.sendall(data)
        server.close()
        wait_until(lambda: len(list(descriptors.iterdir())) < count)
        with client.makefile("rb") as stream:
            assert stream.read() == data
