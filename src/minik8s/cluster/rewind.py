"""Restores the objects of a running cluster to an earlier state, for `rewound` in minik8s.testing.

Changed and deleted objects are written again, and new ones are deleted. Clients see these changes through their
watches. Nodes, mirror pods, events and the Leases of components are kept, as they describe what is running. A sweep
looks after Leases by itself. It also calls `restore_nodes`, which undoes only what clients have written to the Nodes.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from minik8s.api.encoding.store_values import decompress
from minik8s.api.nodes.simulation import DISKS
from minik8s.api.volumes.volume_matching import LOCAL_DISKS
from minik8s.cluster.clients.lease_holders import LEASE_NAMES
from minik8s.cluster.clients.revisions import read_key_range
from minik8s.cluster.clients.store_members import StoreCallError, send_requests_sequentially
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster
from minik8s.wire.etcd import rpc_pb2 as rpc
from minik8s.wire.etcd.kv_pb2 import KeyValue

ROOT = b"/registry/"
END = b"/registry0"  # the first key after ROOT: "0" is the character after "/"
# The prefixes of the keys that are not rewound. Nodes are stored as "minions".
KEPT = tuple(
    ROOT + name
    for name in (
        b"minions/",
        b"csinodes/",
        b"leases/",
        b"events/",
        b"masterleases/",
        b"compact",
        b"write_fence",
        b"cluster_owner",
    )
)
_TIMEOUT_S = 60.0
"""How long the store may take for a response: many clusters of tests can share a busy machine."""
_PODS = ROOT + b"pods/"
_MIRROR = b'"kubernetes.io/config.mirror":'
_NODES = ROOT + b"minions/"
_NODES_END = ROOT + b"minions0"
_NODE_ATTEMPTS = 10
_LEASES = ROOT + b"leases/"
_LEASES_END = ROOT + b"leases0"
_NODE_LEASES = _LEASES + b"kube-node-lease/"
_COMPONENT_LEASES = frozenset(
    _LEASES + f"kube-system/{name}".encode()
    for name in (
        *LEASE_NAMES.values(),
        "ingress-controller",
        DISKS,
        f"external-storage-{LOCAL_DISKS.replace('.', '-')}",
    )
)
_KUBELET_CONDITIONS = ("Ready", "MemoryPressure", "DiskPressure", "PIDPressure")
_HEALTH_TAINTS = tuple(
    f"node.kubernetes.io/{name}"
    for name in ("not-ready", "unreachable", "memory-pressure", "disk-pressure", "pid-pressure")
)
"""The taints that follow from the kubelet's conditions."""

Objects = dict[bytes, KeyValue]


def rewind_operations(before: Objects, now: Objects) -> list[rpc.RequestOp]:
    """Return the operations that change the objects `now` back to `before`: first writes, then deletions. Pure.

    Owners and namespaces are processed before their objects, so that no controller creates deleted objects again.
    """
    changed = [kv for key, kv in before.items() if key not in now or now[key].mod_revision != kv.mod_revision]
    created = [kv for key, kv in now.items() if key not in before]
    changed.sort(key=lambda kv: kv.create_revision)
    created.sort(key=lambda kv: kv.create_revision)
    puts = [rpc.RequestOp(request_put=rpc.PutRequest(key=kv.key, value=kv.value)) for kv in changed]
    deletions = [rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=kv.key)) for kv in created]
    return puts + deletions


def lease_rewind_operations(before: Objects, now: Objects) -> list[rpc.RequestOp]:
    """Return the operations that restore the Leases, except those of nodes, components and running elections. Pure."""
    kept = {key for key in before | now if key.startswith(_NODE_LEASES) or key in _COMPONENT_LEASES}
    kept |= {key for key in before.keys() & now.keys() if _is_election_running(before[key], now[key])}
    return rewind_operations(
        {key: kv for key, kv in before.items() if key not in kept},
        {key: kv for key, kv in now.items() if key not in kept},
    )


def _is_election_running(before: KeyValue, now: KeyValue) -> bool:
    """Whether a Lease was held at both times, and renewed between them. Its old state could depose its leader."""
    try:
        old, new = (msgspec.json.decode(decompress(kv.value)).get("spec", {}) for kv in (before, now))
    except msgspec.DecodeError:  # It is encrypted.
        return True
    return bool(old.get("holderIdentity") and new.get("holderIdentity")) and old.get("renewTime") != new.get(
        "renewTime"
    )


def node_rewind_transactions(before: Objects, now: Objects) -> list[rpc.TxnRequest]:
    """Return the transactions that undo what clients have done to the Nodes. Pure.

    A change of a Node fails if the Node has changed again, so that no report of its kubelet gets lost.
    """
    deleted = {key: kv for key, kv in before.items() if key not in now}
    created = {key: kv for key, kv in now.items() if key not in before}
    # Nodes that were deleted or created are rewound like any object. The others keep what their kubelets report.
    transactions = [rpc.TxnRequest(success=[operation]) for operation in rewind_operations(deleted, created)]

    for key, kv in now.items():
        if key not in before:
            continue
        node = msgspec.json.decode(decompress(kv.value))
        old_node = msgspec.json.decode(decompress(before[kv.key].value))
        restored = _restored_node(old_node, node)
        if _client_written_parts(restored) != _client_written_parts(node):
            is_unchanged = rpc.Compare(key=kv.key, target=rpc.Compare.MOD, mod_revision=kv.mod_revision)
            put = rpc.RequestOp(request_put=rpc.PutRequest(key=kv.key, value=msgspec.json.encode(restored)))
            transactions.append(rpc.TxnRequest(compare=[is_unchanged], success=[put]))
    return transactions


def _restored_node(before: dict[str, Any], now: dict[str, Any]) -> dict[str, Any]:
    """Return a Node as it was, with what the cluster's components report about it now."""
    old_spec = before.get("spec", {})
    spec = _with_restored_list(old_spec, now.get("spec", {}), "taints", key="key", kept=_HEALTH_TAINTS)
    spec.pop("unschedulable", None)
    if old_spec.get("unschedulable"):
        spec["unschedulable"] = True

    old_status = before.get("status", {})
    status = _with_restored_list(old_status, now.get("status", {}), "conditions", key="type", kept=_KUBELET_CONDITIONS)
    if status.get("capacity") != old_status.get("capacity"):  # Clients add extended resources.
        status["capacity"] = old_status.get("capacity", {})
        status["allocatable"] = old_status.get("allocatable", {})
    return before | {"spec": spec, "status": status}


def _with_restored_list(
    before: dict[str, Any], now: dict[str, Any], field: str, *, key: str, kept: tuple[str, ...]
) -> dict[str, Any]:
    """Return `now` with the list in `field` as it was before, except for the items whose `key` is in `kept`."""
    items = [item for item in now.get(field, ()) if item[key] in kept]
    items += [item for item in before.get(field, ()) if item[key] not in kept]
    restored = {name: value for name, value in now.items() if name != field}
    if items:
        restored[field] = items
    return restored


def _client_written_parts(node: dict[str, Any]) -> list[Any]:
    """Return the parts of a Node that clients write, in a form for comparing: order and empty values do not count."""
    metadata = node.get("metadata", {})
    spec = node.get("spec", {})
    status = node.get("status", {})
    return [
        *(metadata.get(name) or None for name in ("labels", "annotations", "finalizers", "ownerReferences")),
        metadata.get("deletionTimestamp"),
        bool(spec.get("unschedulable")),
        sorted(map(str, spec.get("taints", ()))),
        sorted(map(str, status.get("conditions", ()))),
        status.get("capacity") or None,
    ]


def json_by_key(stored: Iterable[KeyValue]) -> dict[str, bytes]:
    """Return the JSON of objects by their keys below /registry/. Pure."""
    return {kv.key.removeprefix(ROOT).decode(): decompress(kv.value) for kv in stored}


def is_excluded_from_rewind(kv: KeyValue) -> bool:
    """Whether an object is not restored. Pure."""
    return kv.key.startswith(KEPT) or (kv.key.startswith(_PODS) and _MIRROR in decompress(kv.value))


def read_restorable_objects(cluster: Cluster, certificates: ClusterCertificates) -> Objects:
    """Read all objects that can be restored. Raises StoreCallError."""
    all_objects = read_key_range(
        cluster.store_urls, certificates.store_client_identity(), ROOT, END, timeout_s=_TIMEOUT_S
    )
    return {kv.key: kv for kv in all_objects if not is_excluded_from_rewind(kv)}


def restore_objects(cluster: Cluster, certificates: ClusterCertificates, before: Objects) -> None:
    """Restore the objects `before`. Raises StoreCallError."""
    operations = rewind_operations(before, read_restorable_objects(cluster, certificates))
    # One change at a time: watchers expect that a revision changes only one object, and would miss the others.
    _send_transactions(cluster, certificates, [rpc.TxnRequest(success=[operation]) for operation in operations])


def read_leases(cluster: Cluster, certificates: ClusterCertificates) -> Objects:
    """Read all Leases. Raises StoreCallError."""
    identity = certificates.store_client_identity()
    leases = read_key_range(cluster.store_urls, identity, _LEASES, _LEASES_END, timeout_s=_TIMEOUT_S)
    return {kv.key: kv for kv in leases}


def restore_leases(cluster: Cluster, certificates: ClusterCertificates, before: Objects) -> None:
    """Restore the Leases `before`, as far as `lease_rewind_operations` does. Raises StoreCallError."""
    if operations := lease_rewind_operations(before, read_leases(cluster, certificates)):
        _send_transactions(cluster, certificates, [rpc.TxnRequest(success=[operation]) for operation in operations])


def read_nodes(cluster: Cluster, certificates: ClusterCertificates) -> Objects:
    """Read all Nodes. Raises StoreCallError."""
    identity = certificates.store_client_identity()
    return {kv.key: kv for kv in read_key_range(cluster.store_urls, identity, _NODES, _NODES_END, timeout_s=_TIMEOUT_S)}


def restore_nodes(cluster: Cluster, certificates: ClusterCertificates, before: Objects) -> None:
    """Undo what clients have done to the Nodes since `before`. Raises StoreCallError."""
    for _ in range(_NODE_ATTEMPTS):
        if not (writes := node_rewind_transactions(before, read_nodes(cluster, certificates))):
            return
        _send_transactions(cluster, certificates, writes)
    raise StoreCallError("the Nodes cannot be restored, as they keep changing")


def _send_transactions(cluster: Cluster, certificates: ClusterCertificates, writes: list[rpc.TxnRequest]) -> None:
    send_requests_sequentially(
        cluster.store_urls,
        certificates.store_client_identity(),
        "KV/Txn",
        writes,
        rpc.TxnResponse,
        timeout_s=_TIMEOUT_S,
        silence_s=_TIMEOUT_S,
    )
