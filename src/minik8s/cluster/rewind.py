"""Restores the objects of a running cluster to an earlier state, for `rewound` in minik8s.testing.

Changed and deleted objects are written again, and new ones are deleted. Clients see these changes through their
watches. Nodes, mirror pods, Leases and events are kept, as they describe running components.
"""

from minik8s.cluster.clients.revisions import read_key_range
from minik8s.cluster.clients.store_members import send_requests_sequentially
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.wire.etcd import rpc_pb2 as rpc
from minik8s.wire.etcd.kv_pb2 import KeyValue

ROOT, END = b"/registry/", b"/registry0"
KEPT = tuple(
    ROOT + name
    for name in (b"minions/", b"csinodes/", b"leases/", b"events/", b"masterleases/", b"compact", b"write_fence")
)
_TIMEOUT_S = 60.0
"""How long the store may take for a response: many clusters of tests can share a busy machine."""
_PODS, _MIRROR = ROOT + b"pods/", b'"kubernetes.io/config.mirror":'

Objects = dict[bytes, KeyValue]


def rewind_operations(before: Objects, now: Objects) -> list[rpc.RequestOp]:
    """Return the operations that change the objects `now` back to `before`: first writes, then deletions. Pure.

    Owners and namespaces are processed before their objects, so that no controller creates deleted objects again.
    """
    back = [kv for key, kv in before.items() if key not in now or now[key].mod_revision != kv.mod_revision]
    new = [kv for key, kv in now.items() if key not in before]
    puts = [rpc.PutRequest(key=kv.key, value=kv.value) for kv in sorted(back, key=lambda kv: kv.create_revision)]
    gone = [rpc.DeleteRangeRequest(key=kv.key) for kv in sorted(new, key=lambda kv: kv.create_revision)]
    return [
        *(rpc.RequestOp(request_put=put) for put in puts),
        *(rpc.RequestOp(request_delete_range=delete) for delete in gone),
    ]


def is_excluded_from_rewind(kv: KeyValue) -> bool:
    """Whether an object is not restored. Pure."""
    return kv.key.startswith(KEPT) or (kv.key.startswith(_PODS) and _MIRROR in kv.value)


def read_restorable_objects(cluster: Cluster, certificates: ClusterCertificates) -> Objects:
    """Read all objects that can be restored. Raises StoreCallError."""
    all_objects = read_key_range(
        cluster.store_urls, certificates.store_client_identity(), ROOT, END, timeout_s=_TIMEOUT_S
    )
    return {kv.key: kv for kv in all_objects if not is_excluded_from_rewind(kv)}


def restore_objects(cluster: Cluster, certificates: ClusterCertificates, before: Objects) -> None:
    """Restore the objects `before`. Raises StoreCallError."""
    # One change at a time: watchers expect that a revision changes only one object, and would miss the others.
    writes = [
        rpc.TxnRequest(success=[each])
        for each in rewind_operations(before, read_restorable_objects(cluster, certificates))
    ]
    send_requests_sequentially(
        cluster.store_urls,
        certificates.store_client_identity(),
        "KV/Txn",
        writes,
        rpc.TxnResponse,
        timeout_s=_TIMEOUT_S,
        silence_s=_TIMEOUT_S,
    )
