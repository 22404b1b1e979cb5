"""Messages that a method has not read yet."""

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
