"""Makes 100 puts with plain gRPC, each exactly once, while members fail: python write_once.py HOST:PORT HOST:PORT …"""

import sys
import time

import grpc

from minik8s.wire.etcd import rpc_pb2 as rpc

channels = [grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)]) for address in sys.argv[1:]]


def call(path, request, metadata=()):
    """Repeat a call at one member after the other, until one answers."""
    while True:
        try:
            return channels[0].unary_unary(path)(request, timeout=2, metadata=metadata)
        except grpc.RpcError as error:
            if error.code().name not in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"):
                raise
            channels.append(channels.pop(0))
            time.sleep(0.05)


session = rpc.LeaseGrantResponse.FromString(call("/minik8s.store.Sessions/Open", b"")).ID
for number in range(1, 101):
    put = rpc.PutRequest(key=b"example/once", value=b"write %d" % number)
    response = call("/etcdserverpb.KV/Put", put.SerializeToString(), [("minik8s-write-id", f"{session}-{number}")])
print("last revision:", rpc.PutResponse.FromString(response).header.revision)
