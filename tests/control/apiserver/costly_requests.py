"""Sends an API server legal requests whose cost is far above their size, many at a time, and without reading.

    python -m tests.control.apiserver.costly_requests [--requests N] [--seed N] [--only KIND,…]

The server has 1 GiB of address space and 1,024 descriptors. It must live, keep each write that it has acknowledged, and
answer a client that was there before. Before its bursts, each kind of call is sent alone, to time its refusals.
"""

import argparse
import asyncio
import json
import math
import random
import ssl
import tempfile
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

import hpack
import uvloop

from minik8s.api.request import Request
from minik8s.control.apiserver.grpc import SERVICE
from minik8s.kit.rpc import frames
from minik8s.wire.minik8s import api_pb2 as wire
from tests.bench import http1
from tests.bench.api import Api, cpu_s
from tests.chaos.cluster import Cluster
from tests.control.apiserver import costly_calls
from tests.control.apiserver.costly_calls import Call
from tests.helpers.waiting import until

_BURST = 1000  # calls of one kind, each on its own connection, which is more than the server has descriptors for
_GRPC_CONNECTIONS = 8
_BURST_CPU_S = 3.0  # The clients leave when the server is idle, or has worked for this long.
_IDLE_S = 0.5
_SMALL_WINDOW = {frames.INITIAL_WINDOW_SIZE: 1000}


@dataclass
class Figures:
    """What one kind of call has cost."""

    calls: int = 0
    peak_mib: int = 0  # of the server's address space, by the end of the last burst
    cpu_s: float = 0.0  # of the server, for all bursts
    refusal_cpu_s: float = 0.0  # the longest
    statuses: Counter[int] = field(default_factory=Counter)  # over HTTP; 0 if there was no response


class _LimitedApi(Api):
    def _program(self) -> tuple[list[str], dict[str, object]]:
        command, flags = super()._program()
        return ["prlimit", f"--as={1 << 30}", "--nofile=1024", *command], flags


class _DeafClient(asyncio.Protocol):
    """Reads only the beginning of what the server sends."""

    status = 0

    def connection_made(self, transport) -> None:
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        if not self.status and data.startswith(b"HTTP/"):
            self.status = int(data[9:12])
        self.transport.pause_reading()


class Trial:
    """One API server, and a client that writes while others overload it."""

    def __init__(self, api: Api, log: Path) -> None:
        self._api = api
        self._log = log
        self._clients = http1.Load(api.spec({}))
        self._http2_context = http1.Load(api.spec({})).context
        self._http2_context.set_alpn_protocols(["h2"])
        self._written: set[str] = set()

    async def fill(self) -> None:
        self._writer = await self._clients.connect()
        for request in costly_calls.initial_objects():
            status, body = await self._writer.ask(Call(request).over_http())
            assert status == 201, body

    async def time_refusal(self, call: Call) -> float:
        """Returns the server's CPU time for a call that is alone, or 0 if it is not refused."""
        if call.missing_bytes or call.request.verb == "watch":
            return 0.0
        before_s = self.cpu_s()
        (client,) = await self._send_over_http([call])
        await until(lambda: client.status or client.transport.is_closing(), within_s=300)
        client.transport.abort()
        self.check_server()
        return 0.0 if 0 < client.status < 400 else self.cpu_s() - before_s

    async def burst(self, calls: Sequence[Call], *, is_grpc: bool) -> list[int]:
        """Sends calls, and writes while they are open. Returns the statuses of those that went over HTTP."""
        clients = await (self._send_over_grpc(calls) if is_grpc else self._send_over_http(calls))
        await self._wait_until_idle(self.cpu_s() + _BURST_CPU_S)
        name = f"written-{len(self._written)}"
        secret = costly_calls.write("create", ("", "v1", "secrets"), "", {"metadata": {"name": name}})
        status, body = await self._writer.ask(Call(secret).over_http())
        assert status == 201, body
        self._written.add(name)
        for client in clients:
            client.transport.abort()
        await self._wait_until_idle()  # The remaining work must not count for the next call.
        return [] if is_grpc else [client.status for client in clients]

    def check_server(self) -> None:
        text = self._log.read_text()
        assert self._api.process.returncode is None and "Traceback" not in text, text[-3000:]

    async def check_writes(self) -> None:
        _, body = await self._api.ask("GET", "/api/v1/secrets")
        assert {item["metadata"]["name"] for item in json.loads(body)["items"]} == self._written

    def cpu_s(self) -> float:
        return cpu_s(self._api.process.pid)

    def peak_mib(self) -> int:
        status = Path(f"/proc/{self._api.process.pid}/status").read_text()
        return int(status.split("VmPeak:")[1].split()[0]) >> 10

    async def _wait_until_idle(self, used_s_max: float = math.inf) -> None:
        used_s = -1.0
        while used_s != (used_s := self.cpu_s()) and used_s < used_s_max:
            await asyncio.sleep(_IDLE_S)
            self.check_server()

    async def _connect(self, address: str, context: ssl.SSLContext) -> _DeafClient | None:
        host, port = address.split(":")
        with suppress(OSError):  # The server refuses a connection for which it has no descriptor.
            return (await asyncio.get_running_loop().create_connection(_DeafClient, host, int(port), ssl=context))[1]
        return None

    async def _send_over_http(self, calls: Sequence[Call]) -> list[_DeafClient]:
        connecting = [self._connect(self._api.address, self._clients.context) for _ in calls]
        clients = [client for client in await asyncio.gather(*connecting) if client]
        for client, call in zip(clients, calls, strict=False):
            client.transport.write(call.over_http())
        return clients

    async def _send_over_grpc(self, calls: Sequence[Call]) -> list[_DeafClient]:
        clients = []
        for first in range(_GRPC_CONNECTIONS):
            client = await self._connect(self._api.grpc_address, self._http2_context)
            assert client
            client.transport.write(frames.PREFACE + frames.encode_settings(_SMALL_WINDOW))
            encoder = hpack.Encoder()
            for number, call in enumerate(calls[first::_GRPC_CONNECTIONS]):
                client.transport.write(_grpc_frames(call, 2 * number + 1, encoder))
            clients.append(client)
        return clients


def _grpc_frames(call: Call, stream_id: int, encoder: hpack.Encoder) -> bytes:
    request: Request = call.request
    names = ("group", "version", "resource", "namespace", "name", "query", "body", "content_type")
    message = wire.Request(**{name: getattr(request, name) for name in names})
    data = (wire.WatchRequest(open=message) if request.verb == "watch" else message).SerializeToString()
    data = b"\0" + len(data).to_bytes(4, "big") + data
    method = request.verb.title().replace("collection", "Collection")
    fields = {":method": "POST", ":path": f"/{SERVICE}/{method}", "content-type": "application/grpc"}
    parts = [frames.encode_frame(frames.HEADERS, frames.END_HEADERS, stream_id, encoder.encode(fields))]
    for start in range(0, len(data) - call.missing_bytes, frames.FRAME_BYTES_MAX):
        parts.append(frames.encode_frame(frames.DATA, 0, stream_id, data[start : start + frames.FRAME_BYTES_MAX]))
    if not call.missing_bytes:
        parts.append(frames.encode_frame(frames.DATA, frames.END_STREAM, stream_id, b""))
    return b"".join(parts)


@asynccontextmanager
async def _trial(directory: Path) -> AsyncIterator[Trial]:
    async with Cluster(directory, kind="minik8s", size=1) as cluster:
        await cluster.settled()
        api = _LimitedApi(directory, cluster)
        async with api.running(max_requests_inflight=400, max_mutating_requests_inflight=200):
            trial = Trial(api, directory / "apiserver.log")
            await trial.fill()
            yield trial
            await trial.check_writes()


async def run(
    directory: Path,
    *,
    request_count: int,
    seed: int,
    only: Sequence[str] = (),
    burst: int = _BURST,
    timed_count: int = 5,
    report: Callable[[str, Figures], None] = lambda name, figures: None,
) -> dict[str, Figures]:
    """Sends rounds of bursts, over HTTP and over gRPC in turn. Raises AssertionError."""
    generator = costly_calls.CostlyCalls(random.Random(seed))
    kinds = {kind: divisor for kind, divisor in generator.kinds().items() if not only or kind.__name__ in only}
    results = {kind.__name__: Figures() for kind in kinds}
    is_grpc = False
    async with _trial(directory) as trial:
        while sum(figures.calls for figures in results.values()) < request_count:
            for kind, divisor in kinds.items():
                figures = results[kind.__name__]
                for _ in range(0 if figures.calls else timed_count):
                    figures.refusal_cpu_s = max(figures.refusal_cpu_s, round(await trial.time_refusal(kind()), 2))
                calls = [kind() for _ in range(max(1, burst // divisor))]
                before_s = trial.cpu_s()
                figures.statuses.update(await trial.burst(calls, is_grpc=is_grpc))
                figures.cpu_s = round(figures.cpu_s + trial.cpu_s() - before_s, 1)
                figures.calls += len(calls)
                figures.peak_mib = trial.peak_mib()
                report(kind.__name__, figures)
            is_grpc = not is_grpc
    return results


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--requests", type=int, default=100_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", default="", help="names of methods of CostlyCalls")
    parser.add_argument("--burst", type=int, default=_BURST, help=f"calls at a time, of the cheap kinds ({_BURST})")
    parser.add_argument("--timed", type=int, default=5, help="calls of each kind that are sent alone (5)")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        options = {"request_count": arguments.requests, "seed": arguments.seed, "timed_count": arguments.timed}
        only = arguments.only.replace(",", " ").split()
        uvloop.run(run(Path(folder), only=only, burst=arguments.burst, report=print, **options))


if __name__ == "__main__":
    main()
