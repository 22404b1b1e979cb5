"""Makes 100 puts with plain gRPC, each exactly once, while members fail: python write_once.py HOST:PORT HOST:PORT …"""

import os
import sys
import time
from pathlib import Path

import grpc

from minik8s.wire.etcd import rpc_pb2 as rpc
from minik8s.wire.minik8s import sessions_pb2


def connect(address):
    options = [("grpc.enable_http_proxy", 0)]
    files = [os.environ.get(f"ETCDCTL_{name}") for name in ("CACERT", "KEY", "CERT")]  # from `minik8s env`
    if not any(files):
        return grpc.insecure_channel(address, options)
    contents = [Path(file).read_bytes() if file else None for file in files]
    return grpc.secure_channel(address, grpc.ssl_channel_credentials(*contents), options)


def call(path, request, metadata=()):
    """Retry a call at one member after the other, until one answers."""
    for attempt in range(100):
        try:
            if attempt:  # A server that would ignore the id answers UNIMPLEMENTED.
                channels[0].unary_unary("/minik8s.store.Sessions/Identify")(b"", timeout=2)
            return channels[0].unary_unary(path)(request, timeout=2, metadata=metadata)
        except grpc.RpcError as error:
            print(f"{path}: {error.details()}", file=sys.stderr)
            if error.code().name not in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"):
                break
            channels.append(channels.pop(0))
            time.sleep(0.3)
    sys.exit(f"{path} has failed, and may or may not be applied")


channels = [connect(address) for address in sys.argv[1:] or sys.exit(__doc__)]
session = sessions_pb2.OpenSessionResponse.FromString(call("/minik8s.store.Sessions/Open", b"")).ID
for number in range(1, 101):
    put = rpc.PutRequest(key=b"example/once", value=b"write %d" % number)
    response = call("/etcdserverpb.KV/Put", put.SerializeToString(), [("minik8s-write-id", f"{session}-{number}")])
print("last revision:", rpc.PutResponse.FromString(response).header.revision)
