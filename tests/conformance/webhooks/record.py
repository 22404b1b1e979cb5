"""Writes `answers.json.xz` with what kube-apiserver does in `responses` and `reviews`.

python -m tests.conformance.webhooks.record KUBE_APISERVER ETCD [FIRST_SEED COUNT]

To try new responses, record other seeds, and run the tests.
"""

import asyncio
import json
import lzma
import sys
import tempfile
from pathlib import Path

from tests.conformance.options.record import stock_apiserver, stock_session
from tests.conformance.webhooks.responses import observe_responses
from tests.conformance.webhooks.reviews import observe_reviews
from tests.control.apiserver.admission.dynamic.webhook_server import webhook_server

ANSWERS = Path(__file__).with_name("answers.json.xz")


async def record(directory: Path, apiserver: str, etcd: str, first_seed: int = 0, count: int = 200) -> None:
    """Starts the two programs, and writes the answers."""
    seeds = range(first_seed, first_seed + count)
    with stock_apiserver(apiserver, etcd, directory) as world:
        async with stock_session(world) as session, webhook_server(directory) as server:
            responses = await observe_responses(session, server, seeds)
            reviews = await observe_reviews(session, server)
    answers = {"responses": dict(zip(seeds, responses, strict=True)), "reviews": reviews}
    await asyncio.to_thread(ANSWERS.write_bytes, lzma.compress(json.dumps(answers).encode()))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        asyncio.run(record(Path(scratch), *sys.argv[1:3], *map(int, sys.argv[3:])))
