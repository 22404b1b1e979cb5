"""What goes out waits for its windows."""

from minik8s.kit.rpc import frames
from tests.kit.rpc.peer import PING, run


def test_large_response_respects_stream_and_connection_flow_control_windows():
    """64 KiB at first, on the call and on the connection; every byte that comes is given back late."""

    async def scenario(peer, methods):
        peer.send(peer.headers(1, "Flood"), peer.message(1, b"3 100000"))
        got = 0
        while got < frames.WINDOW_DEFAULT:
            got += len((await peer.read(frames.DATA)).payload)
        assert got == frames.WINDOW_DEFAULT
        peer.send(PING)
        assert (await peer.read(frames.PING, frames.DATA)).kind == frames.PING, "data beyond the window"
        peer.send(frames.encode_window_update(1, 1 << 20))
        peer.send(PING)
        assert (await peer.read(frames.PING, frames.DATA)).kind == frames.PING, "data beyond the connection's window"
        peer.send(frames.encode_window_update(0, 1 << 20))
        while got < 3 * 100_005:
            got += len((await peer.read(frames.DATA)).payload)
        assert got == 3 * 100_005
        assert (await peer.fields(1))["grpc-status"] == "0"

    run(scenario)


def test_changed_initial_window_size_applies_to_open_streams():
    async def scenario(peer, methods):
        peer.send(frames.encode_settings({frames.INITIAL_WINDOW_SIZE: 10}))
        peer.send(peer.headers(1, "Flood"), peer.message(1, b"1 100"))
        assert len((await peer.read(frames.DATA)).payload) == 10
        peer.send(frames.encode_settings({frames.INITIAL_WINDOW_SIZE: 1000}))
        # The peer counts by the new window from the acknowledgement on.
        assert (await peer.read(frames.SETTINGS, frames.DATA)).kind == frames.SETTINGS
        assert len((await peer.read(frames.DATA)).payload) == 95

    run(scenario)
