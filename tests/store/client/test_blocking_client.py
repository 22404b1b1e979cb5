"""The blocking client, its settings and its credentials."""

import asyncio
import inspect
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.store import client as api
from minik8s.store.client import Compacted, Compare, Delete, Get, PermissionDenied, Put, StoreClient, StoreError
from minik8s.store.client.operations import key_range
from minik8s.store.services.auth import AuthService
from minik8s.wire.etcd import rpc_pb2
from tests.helpers.factories import scenario
from tests.helpers.ports import free_port
from tests.store.serving import serving
from tests.store.users import enable_auth


def run_as_users_do(command: list[str], **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a program with grpcio's default support for forks, which the process of the tests has turned off."""
    environment = {name: value for name, value in os.environ.items() if name != "GRPC_ENABLE_FORK_SUPPORT"}
    return subprocess.run(command, env=environment, **options)


@pytest.mark.parametrize("name", ["StoreClient", "Watch", "Lease", "Lock", "Leadership"])
def test_blocking_and_asyncio_classes_have_the_same_methods(name):
    def describe(kind: type) -> dict[str, object]:
        members = {name: member for name, member in inspect.getmembers(kind) if not name.startswith("_")}
        return {name: callable(member) and inspect.signature(member).parameters for name, member in members.items()}

    assert describe(getattr(api, name)) == describe(getattr(api, f"Async{name}"))


@scenario
async def test_blocking_client_passes_a_dead_member_and_serves_many_threads():
    def use(client: StoreClient) -> None:
        def increment(_: int) -> None:
            with client.lock("lock") as lock:
                client.put("n", str(int(client.get("n").value) + 1), lock=lock)

        first = client.put("n", "0")
        with client.watch("n") as watch, ThreadPoolExecutor(4) as pool:
            values = pool.submit(lambda: [int(next(watch).kv.value) for _ in range(9)])
            list(pool.map(increment, range(9)))
            assert values.result() == list(range(1, 10))
            rest = pool.submit(list, watch)
            watch.close()
            assert rest.result() == []
        assert client.get("n", revision=first).value == b"0"
        result = client.txn([Compare.value("n", "!=", "9")], [Put("a", "")], [Get("n"), Delete("n")])
        assert (result.succeeded, result.ranges[0].kvs[0].version, result.deleted) == (False, 10, 1)
        client.compact(result.revision)
        with pytest.raises(Compacted):
            client.get("n", revision=first)
        client.campaign("e", "me")
        assert next(client.observe("e")).value == b"me"
        client.close()
        with pytest.raises(StoreError, match="closed"):
            client.get("n")

    async with serving() as (service, server):
        await asyncio.to_thread(use, StoreClient([f"127.0.0.1:{free_port()}", server]))
        assert not service.mvcc.key_count


FORKING_PROGRAM = """
import os, sys
from minik8s.testing import StoreCluster

with StoreCluster(1) as store, store.client() as client, client.lock("lock") as lock, client.watch("key") as watch:
    client.put("key", "parent", lease=client.lease(60))
    if not (child := os.fork()):
        sys.exit()
    assert os.waitpid(child, 0)[1] == 0
    with store.killed("leader"):
        pass
    assert client.get("key")
    client.put("key", "again", lock=lock)
    assert [next(watch).kv.value for _ in range(2)] == [b"parent", b"again"]
"""


@pytest.mark.long
def test_forked_child_that_exits_takes_nothing_from_its_parent():
    program = run_as_users_do([sys.executable, "-c", FORKING_PROGRAM], capture_output=True, text=True, timeout=60)
    assert program.returncode == 0, program.stderr


@pytest.mark.long
@scenario
async def test_forked_child_writes_in_a_session_of_its_own():
    program = """
import os, sys
from minik8s.store.client import StoreClient

client = StoreClient(sys.argv[1])
client.put("key", "first")
if child := os.fork():
    os.waitpid(child, 0)
client.put("key", str(child))
"""
    async with serving() as (_, server), api.AsyncStoreClient(server) as client:
        await asyncio.to_thread(run_as_users_do, [sys.executable, "-c", program, server], check=True, timeout=60)
        assert (await client.get("key")).version == 3


@scenario
async def test_endpoint_that_is_given_twice_does_not_hide_the_next_one():
    dead = f"127.0.0.1:{free_port()}"
    async with serving() as (_, server), api.AsyncStoreClient([dead, f"http://{dead}", server]) as client:
        assert await client.get("key") is None


@scenario
async def test_variables_give_certificates_and_a_password_and_an_invalid_token_is_replaced(tmp_path, monkeypatch):
    authority = CertificateAuthority(tmp_path)
    mine = authority.issue("client", user="nobody")
    async with serving(authority.issue("server", user="server", hosts=["127.0.0.1"])) as (service, server):
        files = {"CACERT": mine.ca_file, "CERT": mine.cert_file, "KEY": mine.key_file}
        for name, value in {"ENDPOINTS": f"https://{server}", "USER": "alice:secret", **files}.items():
            monkeypatch.setenv(f"ETCDCTL_{name}", str(value))
        async with api.AsyncStoreClient() as client, api.AsyncStoreClient(user="alice", password="wrong") as wrong:
            await client.put("other", "without authentication")
            await enable_auth(service)
            await client.get("team/a")
            change = rpc_pb2.AuthUserChangePasswordRequest(name="alice", password="secret")
            await AuthService(service).change("UserChangePassword", change, "root")
            assert await client.get("team/a") is None
            with pytest.raises(PermissionDenied, match="permission denied"):
                await client.get("other")
            with pytest.raises(PermissionDenied, match="invalid user ID or password"):
                await wrong.put("team/a", "")


@pytest.mark.parametrize(
    ("endpoints", "options", "message"),
    [
        ("localhost", {}, "neither HOST:PORT"),
        ("localhost:99999", {}, "neither HOST:PORT"),
        ([], {}, "no endpoint"),
        ("http://localhost:1,https://localhost:2", {}, "cannot be used together"),
        ("localhost:1", {"cacert": __file__.replace("test_blocking_client", "__init__")}, "not a PEM file"),
        ("localhost:1", {"cert": "a"}, "cert and key"),
        ("localhost:1", {"user": "a"}, "user and password"),
        ("localhost:1", {"timeout_s": 0}, "must be positive"),
    ],
)
def test_bad_settings_are_refused(endpoints, options, message):
    with pytest.raises(ValueError, match=message):
        StoreClient(endpoints, **options)


@pytest.mark.parametrize(
    ("prefix", "expected"),
    [("a/", (b"a/", b"a0")), (b"a\xff", (b"a\xff", b"b")), (b"\xff", (b"\xff", b"\0")), ("", (b"\0", b"\0"))],
)
def test_prefix_becomes_a_range(prefix, expected):
    assert key_range(None, None, prefix) == expected


FORKING_ASYNCIO_PROGRAM = """
import asyncio, multiprocessing, sys
from minik8s.store.client import AsyncStoreClient, StoreClient

async def main():
    async with AsyncStoreClient(sys.argv[1]) as client, client.lock("lock") as lock:
        for work in (lambda: asyncio.run(client.get("key")), lambda: StoreClient(sys.argv[1]).get("key")):
            worker = multiprocessing.get_context("fork").Process(target=work, daemon=True)
            worker.start()
            await asyncio.to_thread(worker.join, 10)
        await client.put("key", "parent", lock=lock)

asyncio.run(main())
"""


@pytest.mark.long
@scenario
async def test_child_of_a_connected_asyncio_client_is_refused_and_its_parent_keeps_the_lock():
    async with serving() as (_, server):
        command = [sys.executable, "-c", FORKING_ASYNCIO_PROGRAM, server]
        program = await asyncio.to_thread(run_as_users_do, command, capture_output=True, text=True, timeout=60)
    assert (program.returncode, program.stderr.count("StoreError: this process was forked")) == (0, 2), program.stderr


@pytest.mark.parametrize("source", ["default", "variable", "argument"])
def test_client_without_an_endpoint_says_how_to_find_the_store_of_a_cluster(
    source: str, monkeypatch: pytest.MonkeyPatch
):
    closed = f"127.0.0.1:{free_port()}"
    monkeypatch.setattr("minik8s.store.client.settings.DEFAULT_ENDPOINT", closed)
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", closed if source == "variable" else "")
    with (
        StoreClient(closed if source == "argument" else None, timeout_s=0.1) as client,
        pytest.raises(api.StoreUnavailable) as raised,
    ):
        client.get("key")
    assert ("minik8s env" in str(raised.value)) == (source == "default")
