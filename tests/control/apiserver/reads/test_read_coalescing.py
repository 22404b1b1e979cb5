"""Shared reads: one round trip for many, and never an answer from before the question."""

import asyncio
import weakref

import pytest

from minik8s.control.apiserver.reads.read_coalescing import CoalescedRead, CoalescedReadsByKey
from tests.control.apiserver.harness import scenario


class Source:
    """A value that grows, read slowly."""

    def __init__(self):
        self.value = 0
        self.reads = 0
        self.failure = None

    async def read(self):
        self.reads += 1
        value = self.value
        await asyncio.sleep(0.01)
        if self.failure:
            raise self.failure
        return value


@scenario
async def test_concurrent_callers_share_one_read():
    source = Source()
    joined = CoalescedRead(source.read)
    assert await asyncio.gather(*(joined.get() for _ in range(50))) == [0] * 50
    assert source.reads == 1


@scenario
async def test_coalesced_read_never_returns_a_result_older_than_the_call():
    source = Source()
    joined = CoalescedRead(source.read)

    async def ask(delay_s):
        await asyncio.sleep(delay_s)
        source.value += 1
        expected = source.value
        assert await joined.get() >= expected

    await asyncio.gather(*(ask(number * 0.001) for number in range(60)))
    assert source.reads < 20


@scenario
async def test_failed_coalesced_read_fails_all_callers_and_is_not_cached():
    source = Source()
    joined = CoalescedRead(source.read)
    source.failure = OSError("gone")
    outcomes = await asyncio.gather(joined.get(), joined.get(), return_exceptions=True)
    assert [type(each) for each in outcomes] == [OSError, OSError]
    source.failure = None
    assert await joined.get() == 0


@scenario
async def test_cancelled_caller_does_not_affect_the_others():
    source = Source()
    joined = CoalescedRead(source.read)
    leaving, staying = asyncio.ensure_future(joined.get()), asyncio.ensure_future(joined.get())
    await asyncio.sleep(0.005)
    leaving.cancel()
    assert await staying == 0
    with pytest.raises(asyncio.CancelledError):
        await leaving


@scenario
async def test_different_keys_are_read_separately():
    asked = []

    async def read(key):
        asked.append(key)
        await asyncio.sleep(0.001)
        return key

    joined = CoalescedReadsByKey(read)
    keys = [b"a", b"b", b"a"]
    assert await asyncio.gather(*map(joined.get, keys)) == keys
    assert sorted(asked) == [b"a", b"b"]
    for number in range(3000):
        if number % 100 == 0:
            assert await joined.get(str(number).encode()) == str(number).encode()


@scenario
async def test_reads_by_key_keep_no_result():
    async def read(key):
        return Source()

    reads = CoalescedReadsByKey(read)
    result = weakref.ref(await reads.get(b"a"))
    await asyncio.sleep(0)
    assert result() is None
