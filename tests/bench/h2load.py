"""gRPC and HTTP load from h2load (Debian's nghttp2-client): bodies built beforehand, one call in flight per client."""

import asyncio
import re
import shutil
import struct
import tempfile
from dataclasses import dataclass
from pathlib import Path

_SECONDS_MAX = 10
_WARM_UP_S_MAX = 1


@dataclass(frozen=True)
class Load:
    """What one run of h2load saw."""

    per_s: float
    p50_ms: float
    p99_ms: float
    count: int


def has_h2load() -> bool:
    """Whether it is installed."""
    return shutil.which("h2load") is not None


async def h2load(address: str, method: str, request: bytes, *, clients: int, seconds: float) -> Load:
    """Repeat one request from so many clients. Raises RuntimeError if any answer is not a success of HTTP's.

    A gRPC error hides in trailers, which h2load does not read: the caller must see that the request works.
    """
    with tempfile.NamedTemporaryFile(prefix="minik8s-bench-") as body:
        body.write(struct.pack(">BI", 0, len(request)) + request)
        body.flush()
        options = ("--data", body.name, "--header", "content-type: application/grpc", "--header", "te: trailers")
        return await _run(f"http://{address}{method}", options, clients, seconds)


async def h2load_http1(url: str, *, clients: int, seconds: float) -> Load:
    """Repeat a GET over HTTP/1.1 from so many clients. Raises RuntimeError if any request fails."""
    return await _run(url, ("--h1",), clients, seconds)


async def _run(url: str, options: tuple[str, ...], clients: int, seconds: float) -> Load:
    with tempfile.TemporaryDirectory(prefix="minik8s-bench-") as directory:
        log = Path(directory) / "log"
        warm_up_s = min(seconds, _WARM_UP_S_MAX)
        process = await asyncio.create_subprocess_exec(
            "h2load", "--clients", str(clients), "--max-concurrent-streams", "1", "--threads", "1",
            "--duration", f"{round(seconds * 1000)}ms", "--warm-up-time", f"{round(warm_up_s * 1000)}ms",
            "--log-file", str(log), *options, url,
            stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
        )  # fmt: skip
        output = (await process.communicate())[0].decode()
        if " 0 succeeded, 0 failed, 0 errored" not in output or seconds >= _SECONDS_MAX:
            return _read(output, log)
    # On a busy machine, a short run can end before the first response.
    return await _run(url, options, clients, 2 * seconds)


def _read(output: str, log: Path) -> Load:
    counted = re.search(r"requests: \d+ total, .* (\d+) succeeded, (\d+) failed, (\d+) errored", output)
    speed = re.search(r"finished in [\d.]+\w+, ([\d.]+) req/s", output)
    if not counted or not speed or int(counted[2]) or int(counted[3]) or not int(counted[1]):
        raise RuntimeError(f"h2load: {output}")
    latencies_us = sorted(int(line.split(b"\t")[2]) for line in log.read_bytes().splitlines())
    return Load(
        float(speed[1]),
        _percentile(latencies_us, 0.50) / 1000,
        _percentile(latencies_us, 0.99) / 1000,
        int(counted[1]),
    )


def _percentile(values: list[int], share: float) -> int:
    return values[min(int(len(values) * share), len(values) - 1)] if values else 0
