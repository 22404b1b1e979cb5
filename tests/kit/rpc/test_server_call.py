"""Messages that a method has not read yet, and when its own ones are sent."""

import asyncio

import pytest

from minik8s.kit.rpc import frames
from tests.kit.rpc.peer import PING, SMALL, run


def test_server_stays_responsive_while_a_streaming_handler_does_not_read():
    async def scenario(peer, methods):
        peer.send(peer.headers(1, "Idle"))
        chunk = peer.message(1, b"x" * 995, flags=0)
        peer.send(*[chunk] * 4)  # the whole window: given back while there is room for what is unread
        peer.send(PING)
        assert (await peer.read(frames.PING, frames.WINDOW_UPDATE)).kind

    run(scenario, SMALL)


def test_messages_read_by_the_handler_no_longer_count_against_the_buffer_limit():
    async def scenario(peer, methods):
        peer.send(peer.headers(1, "Stream"))
        for number in range(10):  # six times what may be held
            peer.send(peer.message(1, b"x" * 900, flags=0))
            assert len((await peer.read(frames.DATA)).payload) == 905
            peer.send(peer.headers(2 * number + 3), peer.message(2 * number + 3, b"x" * 900))
            assert len((await peer.read(frames.DATA)).payload) == 905

    run(scenario, SMALL)


@pytest.mark.parametrize(("other_calls", "expected"), [(0, [True, False]), (1, [False, False])])
def test_first_message_of_a_pass_is_sent_at_once_only_if_its_call_is_alone(other_calls, expected):
    were_sent = []

    async def write_twice(call):
        await anext(call.requests)
        await asyncio.sleep(0)  # The answers to the client's first frames leave.
        for _ in range(2):
            await call.write(b"event")
            were_sent.append(not call._write_buffer._gathered)

    async def scenario(peer, methods):
        methods.stream = write_twice
        if other_calls:
            peer.send(peer.headers(1, "Idle"))
        peer.send(peer.headers(3, "Stream"), peer.message(3, flags=0))
        for _ in range(2):
            assert (await peer.read(frames.DATA)).payload.endswith(b"event")
        assert were_sent == expected

    run(scenario)
