"""The messages between a snapshot's process and the programs that request forks, over a unix socket."""

import socket
from pathlib import Path

import msgspec

from minik8s.kit.net.long_socket_paths import short_path

SOCKET = "run/forks.sock"
_MESSAGE_BYTES_MAX = 65536


class ForkRequest(msgspec.Struct, frozen=True):
    """A request for a new cluster in `directory`, which must not exist yet.

    If it is stopped by a signal, it saves its data there with `saves_data`, so that `minik8s up` can start it again.
    """

    directory: str
    saves_data: bool = False


class ForkResponse(msgspec.Struct, frozen=True):
    """The result of a request: `error` is empty if the cluster runs."""

    error: str = ""


def request_fork(snapshot: Path, request: ForkRequest, timeout_s: float) -> ForkResponse:
    """Request a fork from the snapshot in a directory, and wait until it runs. Raises OSError."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(timeout_s)
        with short_path(snapshot / SOCKET) as address:
            connection.connect(address)
        connection.sendall(msgspec.json.encode(request))
        connection.shutdown(socket.SHUT_WR)
        data = connection.makefile("rb").read()
    return msgspec.json.decode(data, type=ForkResponse) if data else ForkResponse("the snapshot's process has ended")


def read_request(connection: socket.socket) -> ForkRequest:
    """Read a request from a program. Raises OSError, msgspec.DecodeError."""
    return msgspec.json.decode(connection.makefile("rb").read(_MESSAGE_BYTES_MAX), type=ForkRequest)
