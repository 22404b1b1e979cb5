"""Writes and watches a key while you kill the store's leader. Without a kill, it ends after 15 or ARGUMENT seconds."""

import sys
import time

from minik8s.store.client import StoreClient

# The client takes its endpoints and certificates from the variables of `minik8s env`.
with StoreClient() as client, client.lease(ttl_s=60) as lease:
    key, term = f"/examples/{lease.id}", client.status().raft_term
    watch = client.watch(key)
    print(f"client: writing and watching in term {term}", flush=True)
    written, end = 0, time.monotonic() + float(sys.argv[1] if sys.argv[1:] else 15)
    while time.monotonic() < end:
        written += 1
        client.put(key, str(written), lease=lease)
        assert int(next(watch).kv.value) == written, "the watch has a gap or a repeat"
        if client.status().raft_term > term:  # A new leader is elected: go on for one more second.
            end = min(end, time.monotonic() + 1)
    failover = "across the failover" if client.status().raft_term > term else "but no leader was killed meanwhile"
    print(f"client: the watch saw each of {written} writes once and in order, {failover}")
