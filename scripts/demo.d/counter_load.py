"""A counter by compare-and-set through the Python client: run by the demo as a process of its own.

    python counter_load.py DIRECTORY

Four tasks increment one key until standard input closes. Prints «started» when it begins, and at the end one JSON
object with the counts; exit code 1 if any check failed.
"""

import asyncio
import json
import sys
from collections import Counter
from pathlib import Path

from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.store.client import AsyncStoreClient, OutcomeUnknown, StoreUnavailable

KEY = b"/demo-counter"
TASKS = 4
PAUSE_S = 0.01


async def count(client: AsyncStoreClient, stop: asyncio.Event, outcomes: Counter[str]) -> None:
    while not stop.is_set():
        try:
            await client.update(KEY, lambda kv: str(int(kv.value) + 1 if kv else 1))
        except OutcomeUnknown:
            outcomes["unknown"] += 1
        except StoreUnavailable:
            outcomes["refused"] += 1
        else:
            outcomes["acknowledged"] += 1
        await asyncio.sleep(PAUSE_S)


async def other_keys(client: AsyncStoreClient) -> set[bytes]:
    """The keys that are neither Kubernetes' nor the demo's, which all begin with a slash."""
    before, after = await client.range("\0", "/"), await client.range("0", "\0")
    return {kv.key for kv in (*before, *after)}


async def main(directory: Path) -> int:
    cluster = load_cluster(directory)
    assert cluster is not None, f"no cluster in {directory}"
    identity = ClusterCertificates(cluster, directory / "pki").store_client_identity()
    files = {"cacert": identity.ca_file, "cert": identity.cert_file, "key": identity.key_file} if identity else {}
    stop, outcomes = asyncio.Event(), Counter[str]()
    asyncio.get_running_loop().add_reader(sys.stdin, stop.set)
    async with AsyncStoreClient(cluster.store_urls, **files) as client:
        keys_before = await other_keys(client)
        print("started", flush=True)
        await asyncio.gather(*(count(client, stop, outcomes) for _ in range(TASKS)))
        kv = await client.get(KEY)
        added_keys = await other_keys(client) - keys_before
    value = int(kv.value) if kv else 0
    faults = {
        "unknown outcomes": outcomes["unknown"],
        "refused": outcomes["refused"],
        "the value differs by": value - outcomes["acknowledged"],
        "nothing was counted": int(not value),
        "keys that the client has added": len(added_keys),
    }
    counts = {"value": value, "acknowledged": outcomes["acknowledged"], "unknown": outcomes["unknown"]}
    print(json.dumps({**counts, "faults": faults}))
    return int(any(faults.values()))


if __name__ == "__main__":
    sys.exit(asyncio.run(main(Path(sys.argv[1]))))
