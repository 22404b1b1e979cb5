"""The members of a store of the last release are replaced one by one, while clients write at each of them."""

import asyncio
import itertools
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import grpc
import pytest

from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.e2e.harness import ROOT
from tests.factories import scenario
from tests.store.replicas import Replicas
from tests.waiting import until

pytestmark = pytest.mark.slow

LAST_RELEASE = "ab656611"


@pytest.fixture
def old_source(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if (ROOT / ".git/shallow").exists() or not (ROOT / ".git").exists():
        pytest.skip("needs a clone with its history")
    folder = tmp_path_factory.mktemp("old")
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", LAST_RELEASE, "src"])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder / "src"


@scenario
async def test_rolling_upgrade_loses_no_write_and_records_the_members(old_source: Path, tmp_path: Path) -> None:
    store, acknowledged = Replicas(tmp_path), []
    store.environment["PYTHONPATH"] = str(old_source)

    async def write(name: str) -> None:
        for number in itertools.count():
            with suppress(grpc.aio.AioRpcError):
                key = f"{name}/{number}".encode()
                await store.call(name, "KV/Put", rpc.PutRequest(key=key), rpc.PutResponse)
                acknowledged.append(key)
            await asyncio.sleep(0.02)

    async def wait_for_writes() -> None:
        count = len(acknowledged)
        await until(lambda: len({key.split(b"/")[0] for key in acknowledged[count:]}) == len(store.names))

    async def restart(name: str, how: signal.Signals, without: tuple[str, ...] = ()) -> None:
        await store.end(name, how)
        await store.start(name, without=without)
        await wait_for_writes()

    async with store:
        writers = [asyncio.create_task(write(name)) for name in store.names]
        await wait_for_writes()
        assert not any(tmp_path.glob("s?/wal/CLUSTER"))
        store.environment.clear()
        for name, how in zip(store.names, (signal.SIGTERM, signal.SIGKILL, signal.SIGTERM), strict=True):
            await restart(name, how)
        await restart("s1", signal.SIGKILL, without=("initial-cluster",))
        store.environment["PYTHONPATH"] = str(old_source)  # An upgrade that fails goes back.
        await restart("s2", signal.SIGTERM)
        for writer in writers:
            writer.cancel()
        for name in store.names:
            response = await store.call(name, "KV/Range", rpc.RangeRequest(key=b"s", range_end=b"t"), rpc.RangeResponse)
            assert {kv.key for kv in response.kvs} >= set(acknowledged)
            assert not (await store.status(name)).errors
