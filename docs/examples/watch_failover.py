"""A gRPC client of the store that writes and watches while the leader is killed, and checks what the watch has seen.

    eval "$(minik8s env)"
    python docs/examples/watch_failover.py &
    minik8s fault kill leader

It ends a second after the election of a new leader, or after 15 seconds without one; an argument sets another limit.
"""

import itertools
import os
import queue
import sys
import threading
import time
import uuid
from pathlib import Path

import grpc

from minik8s.wire.etcd import rpc_pb2 as etcd

PREFIX = f"/examples/{uuid.uuid4()}/".encode()
PREFIX_END = PREFIX[:-1] + b"0"
RETRY_S = 20


def connect(url: str) -> grpc.Channel:
    """Opens a TLS channel to one member."""
    files = (Path(os.environ[f"ETCDCTL_{name}"]).read_bytes() for name in ("CACERT", "KEY", "CERT"))
    options = [("grpc.enable_http_proxy", 0)]
    return grpc.secure_channel(url.removeprefix("https://"), grpc.ssl_channel_credentials(*files), options)


def call(members: list[grpc.Channel], method: str, request, response_type):
    """Sends a request to one member after the other, until one responds. The request must be safe to repeat."""
    deadline = time.monotonic() + RETRY_S
    for member in itertools.cycle(members):
        send = member.unary_unary(f"/etcdserverpb.{method}", type(request).SerializeToString, response_type.FromString)
        try:
            return send(request, timeout=1)
        except grpc.RpcError as error:
            reason = error.details()
        if time.monotonic() > deadline:
            break
        time.sleep(0.01)
    sys.exit(f"FAILED: no member responded for {RETRY_S} s: {reason}")


def write(members: list[grpc.Channel], number: int) -> etcd.ResponseHeader:
    """Creates the key for a number unless it exists, so that a retry after a lost response does not write twice."""
    key = PREFIX + b"%d" % number
    is_absent = etcd.Compare(key=key, target=etcd.Compare.CREATE, create_revision=0)
    put = etcd.RequestOp(request_put=etcd.PutRequest(key=key, value=b"%d" % number))
    return call(members, "KV/Txn", etcd.TxnRequest(compare=[is_absent], success=[put]), etcd.TxnResponse).header


def watch(members: list[grpc.Channel], revision: int, numbers: queue.SimpleQueue[int]) -> None:
    """Reports the numbers up to the final 0. If the stream ends, it continues at the next member and revision."""
    for member in itertools.cycle(members):
        create = etcd.WatchCreateRequest(key=PREFIX, range_end=PREFIX_END, start_revision=revision)
        requests: queue.SimpleQueue[etcd.WatchRequest | None] = queue.SimpleQueue()
        requests.put(etcd.WatchRequest(create_request=create))
        stream = member.stream_stream(
            "/etcdserverpb.Watch/Watch", etcd.WatchRequest.SerializeToString, etcd.WatchResponse.FromString
        )
        try:
            for response in stream(iter(requests.get, None)):
                for event in response.events:
                    revision = event.kv.mod_revision + 1
                    numbers.put(int(event.kv.value))
                    if event.kv.value == b"0":
                        return
        except grpc.RpcError:
            time.sleep(0.05)
        finally:
            requests.put(None)


def main(election_wait_s: float = 15) -> None:
    """Writes 1, 2, 3, … and compares them with the events of the watch."""
    if "ETCDCTL_CACERT" not in os.environ:
        sys.exit('start a cluster, and set its variables first: eval "$(minik8s env)"')
    members = [connect(url) for url in os.environ["ETCDCTL_ENDPOINTS"].split(",")]
    start = call(members, "KV/Range", etcd.RangeRequest(key=PREFIX), etcd.RangeResponse).header
    numbers: queue.SimpleQueue[int] = queue.SimpleQueue()
    watcher = threading.Thread(target=watch, args=(members, start.revision + 1, numbers), daemon=True)
    watcher.start()
    print(f"client: writing and watching at {len(members)} members, in term {start.raft_term}", flush=True)

    written, term, end = [], start.raft_term, time.monotonic() + election_wait_s
    while (began := time.monotonic()) < end:
        written.append(len(written) + 1)
        header = write(members, written[-1])
        if header.raft_term > term:
            term, end = header.raft_term, time.monotonic() + 1
            took = f"write {written[-1]} took {time.monotonic() - began:.2f} s"
            print(f"client: a leader was elected for term {term}; {took}", flush=True)
        time.sleep(0.01)
    write(members, 0)
    watcher.join(RETRY_S)
    delete = etcd.DeleteRangeRequest(key=PREFIX, range_end=PREFIX_END)
    call(members, "KV/DeleteRange", delete, etcd.DeleteRangeResponse)

    seen = [numbers.get() for _ in range(numbers.qsize())]
    if seen != [*written, 0]:
        sys.exit(f"FAILED: the client wrote 1 to {len(written)} and then 0, but the watch saw {seen}")
    failover = "across the failover" if term > start.raft_term else "but no leader was killed meanwhile"
    print(f"client: the watch saw each of {len(written)} writes once and in order, {failover}")


if __name__ == "__main__":
    main(*map(float, sys.argv[1:]))
