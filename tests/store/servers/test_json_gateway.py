"""The store's API as JSON, with the answers that etcd's gateway gives."""

import asyncio
import base64
import json
import threading
import tracemalloc
from typing import Any

import aiohttp
import pytest
from google.protobuf import json_format

from minik8s.store.backups.backup import encode_backup
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.store.serving import serving

A, ONE, TWO = "YQ==", "MQ==", "Mg=="  # a, 1, 2


async def ask(address: str, path: str, body: Any) -> tuple[int, Any]:
    text = body if isinstance(body, str | bytes) else json.dumps(body)
    async with aiohttp.request("POST", f"http://{address}/v3/{path}", data=text) as answer:
        found = await answer.json()
        found.pop("header", None)
        return answer.status, found


def test_keys_are_written_and_read():
    async def main() -> None:
        async with serving() as (_, address):
            assert await ask(address, "kv/put", {"key": A, "value": ONE}) == (200, {})
            found = {"key": A, "create_revision": "2", "mod_revision": "2", "version": "1", "value": ONE}
            assert await ask(address, "kv/range", {"key": A}) == (200, {"kvs": [found], "count": "1"})
            compare = {"target": "VERSION", "key": A, "version": "1"}
            put = {"requestPut": {"key": A, "value": TWO, "prev_kv": True}}
            code, answer = await ask(address, "kv/txn", {"compare": [compare], "success": [put]})
            assert (code, answer["succeeded"]) == (200, True)
            assert answer["responses"][0]["response_put"]["prev_kv"] == found
            assert await ask(address, "kv/deleterange", {"key": A, "unknown": 1}) == (200, {"deleted": "1"})
            code, granted = await ask(address, "lease/grant", {"TTL": "60", "ID": "7"})
            assert (code, granted) == (200, {"ID": "7", "TTL": "60"})
            code, kept = await ask(address, "lease/keepalive", {"ID": 7})
            assert (code, kept["result"]["TTL"]) == (200, "60")

    asyncio.run(main())


@pytest.mark.parametrize(
    ("path", "body", "status", "code", "message"),
    [
        ("kv/put", {}, 400, 3, "etcdserver: key is not provided"),
        ("kv/put", "{", 400, 3, "not JSON"),
        ("kv/put", "[" * 100_000, 400, 3, "not JSON"),
        ("kv/put", b'{"key": "\xff"}', 400, 3, "not JSON"),
        ("kv/put", {"key": A, "value": "abcd" * 1_000_000}, 400, 3, "etcdserver: request is too large"),
        ("kv/put", "[]", 400, 3, ""),
        ("kv/put", {"key": "no base64!"}, 400, 3, "key"),
        ("kv/compaction", {"revision": "9"}, 400, 11, "etcdserver: mvcc: required revision is a future revision"),
        ("lease/revoke", {"ID": "9"}, 404, 5, "etcdserver: requested lease not found"),
    ],
)
def test_errors_are_returned_as_json(path: str, body: Any, status: int, code: int, message: str):
    async def main() -> None:
        async with serving() as (_, address):
            found, answer = await ask(address, path, body)
            assert (found, answer["code"]) == (status, code)
            assert message in answer["message"]

    asyncio.run(main())


@scenario
async def test_backup_can_be_read_line_by_line():
    async with serving() as (service, address):
        await ask(address, "kv/put", {"key": A, "value": "abcd" * 200_000})
        async with aiohttp.request("POST", f"http://{address}/v3/maintenance/snapshot") as response:
            lines = [line async for line in response.content]
        assert max(map(len, lines)) < 64 << 10
        results = [json.loads(line)["result"] for line in lines]
        blobs = [base64.b64decode(result["blob"]) for result in results]
        assert b"".join(blobs) == b"".join(encode_backup(service.machine))
        assert [result for result in results if "remaining_bytes" not in result] == results[-1:]


def test_json_watch_streams_events_until_the_client_disconnects():
    async def main() -> None:
        async with serving() as (service, address):
            body = json.dumps({"create_request": {"key": A}})
            async with aiohttp.request("POST", f"http://{address}/v3/watch", data=body) as watch:
                assert json.loads(await watch.content.readline())["result"]["created"] is True
                for value in (ONE, TWO):
                    await ask(address, "kv/put", {"key": A, "value": value})
                    [event] = json.loads(await watch.content.readline())["result"]["events"]
                    assert event["kv"]["value"] == value
                assert len(service.streams) == 1
            async with asyncio.timeout(120):
                await until(lambda: not service.streams)

    asyncio.run(main())


def test_large_response_is_converted_beside_the_event_loop(monkeypatch):
    threads, convert = [], json_format.MessageToDict

    def convert_and_record(*arguments: Any, **options: Any) -> Any:
        threads.append(threading.current_thread())
        return convert(*arguments, **options)

    async def main() -> None:
        async with serving() as (service, address):
            for number in range(3000):
                service.mvcc.put(b"a%d" % number, b"x" * 30, 0)
            service.mvcc.commit()
            code, answer = await ask(address, "kv/range", {"key": A, "range_end": "AA=="})
            assert (code, len(answer["kvs"]), answer["count"]) == (200, 3000, "3000")

    monkeypatch.setattr(json_format, "MessageToDict", convert_and_record)
    asyncio.run(main())
    assert {thread is threading.current_thread() for thread in threads} == {False}


@scenario
async def test_hashes_and_the_old_prefix_have_the_paths_of_etcd():
    async with serving() as (_, address):
        assert set((await ask(address, "maintenance/hash", {}))[1]) == {"hash"}
        assert (await ask(address, "maintenance/hashkv", {}))[1]["hash_revision"] == "1"
        async with aiohttp.request("POST", f"http://{address}/v3beta/kv/range", json={"key": A}) as response:
            assert response.status == 200


@pytest.mark.parametrize("alarm", ["NOSPACE", "CORRUPT"])
@scenario
async def test_health_reports_an_alarm_unless_it_is_excluded(alarm):
    async with serving() as (_, address):
        await ask(address, "maintenance/alarm", {"action": "ACTIVATE", "alarm": alarm})
        async with aiohttp.request("GET", f"http://{address}/health") as response:
            assert (response.status, await response.json()) == (503, {"health": "false", "reason": f"ALARM {alarm}"})
        async with aiohttp.request("GET", f"http://{address}/health?exclude={alarm}") as response:
            assert response.status == 200


@scenario
async def test_health_and_version_have_the_text_that_scripts_search_for():
    async with serving() as (_, address):
        for path, text in {"health": '{"health":"true","reason":""}', "version": '{"etcdserver":"3.'}.items():
            async with aiohttp.request("GET", f"http://{address}/{path}") as response:
                assert (await response.text()).startswith(text)


@pytest.mark.parametrize("count", [400, 3000])
@scenario
async def test_large_message_of_a_stream_is_one_http_chunk(count):
    async with serving() as (service, address):
        for number in range(count):
            service.mvcc.put(b"a%d" % number, b"x" * 30, 0)
        service.mvcc.commit()
        body = json.dumps({"create_request": {"key": A, "range_end": "AA==", "start_revision": 1}}).encode()
        reader, writer = await asyncio.open_connection(*address.split(":"))
        writer.write(b"POST /v3/watch HTTP/1.1\r\nHost: store\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))
        await reader.readuntil(b"\r\n\r\n")
        created, changed = [await reader.readexactly(int(await reader.readline(), 16) + 2) for _ in range(2)]
        writer.close()
    assert json.loads(created)["result"]["created"]
    assert len(json.loads(changed)["result"]["events"]) == count


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("kv/range", {"key": A, "range_end": "AA=="}),
        ("watch", {"create_request": {"key": A, "range_end": "AA==", "start_revision": 1}}),
    ],
)
@scenario
async def test_client_that_pauses_in_a_large_response_takes_little_memory_and_holds_up_no_other(path, body):
    value = bytes(range(250)) * 4000 + b"x"
    async with serving() as (service, address):
        for number in range(70):
            service.mvcc.put(b"a%d" % number, value, 0)
        service.mvcc.commit()
        tracemalloc.start()
        async with aiohttp.request("POST", f"http://{address}/v3/{path}", json=body) as paused:
            try:
                await paused.content.readexactly(10_000)
                assert tracemalloc.get_traced_memory()[1] < 10_000_000
            finally:
                tracemalloc.stop()
            _, answer = await ask(address, "kv/range", {"key": base64.b64encode(b"a1").decode()})
            assert base64.b64decode(answer["kvs"][0]["value"]) == value


@pytest.mark.parametrize("version", [aiohttp.HttpVersion10, aiohttp.HttpVersion11])
@scenario
async def test_stream_continues_after_a_large_message(version):
    body = {"create_request": {"key": A}}
    async with (
        serving() as (_, address),
        aiohttp.request(
            "POST", f"http://{address}/v3/watch", json=body, version=version, read_bufsize=1 << 20
        ) as watch,
    ):
        assert json.loads(await watch.content.readline())["result"]["created"]
        for value in ("eHl6" * 50_000, ONE):
            await ask(address, "kv/put", {"key": A, "value": value})
            assert json.loads(await watch.content.readline())["result"]["events"][0]["kv"]["value"] == value


@scenario
async def test_member_stops_although_a_client_has_paused_in_a_large_response():
    async with aiohttp.ClientSession() as session, asyncio.timeout(40), serving() as (service, address):
        service.mvcc.put(b"a", bytes(30_000_000), 0)
        service.mvcc.commit()
        unread = await session.post(f"http://{address}/v3/kv/range", json={"key": A})
        assert unread.status == 200


@pytest.mark.parametrize(
    ("headers", "status"),
    [({"Content-Type": "application/json; charset=binary"}, 200), ({"Content-Encoding": "gzip"}, 400)],
    ids=["other charset", "not compressed"],
)
@scenario
async def test_body_with_a_wrong_header_gets_a_json_response(headers, status):
    async with (
        serving() as (_, address),
        aiohttp.request("POST", f"http://{address}/v3/kv/put", data=json.dumps({"key": A}), headers=headers) as answer,
    ):
        assert (answer.status, answer.content_type) == (status, "application/json")


@scenario
async def test_request_in_progress_is_answered_if_it_ends_soon_after_the_stop(monkeypatch):
    has_begun, is_stopping = asyncio.Event(), asyncio.Event()

    async def slow_read_index():
        has_begun.set()
        await is_stopping.wait()
        await asyncio.sleep(0.1)

    async with serving() as (service, address):
        monkeypatch.setattr(service, "read_index", slow_read_index)
        asking = asyncio.ensure_future(ask(address, "kv/range", {"key": A}))
        await has_begun.wait()
        is_stopping.set()
    assert await asking == (200, {})
