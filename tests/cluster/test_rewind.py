"""What has to be written for objects to be again what they were."""

import json
from typing import Any

from minik8s.api.encoding.store_values import compress
from minik8s.cluster.rewind import (
    is_excluded_from_rewind,
    json_by_key,
    lease_rewind_operations,
    node_rewind_transactions,
    rewind_operations,
)
from minik8s.control.apiserver.storage.fenced_writes import FENCE_KEY
from minik8s.wire.etcd.kv_pb2 import KeyValue


def stored(key: str, created: int, changed: int) -> KeyValue:
    return KeyValue(key=key.encode(), value=f"{key}@{changed}".encode(), create_revision=created, mod_revision=changed)


def test_owners_are_created_and_deleted_before_their_dependents() -> None:
    before = [stored("pod", 3, 3), stored("deployment", 1, 2), stored("same", 1, 1)]
    now = [stored("deployment", 1, 9), stored("same", 1, 1), stored("new", 5, 5), stored("its", 6, 6)]
    found = rewind_operations({kv.key: kv for kv in before}, {kv.key: kv for kv in now})
    assert [each.request_put.value for each in found[:2]] == [b"deployment@2", b"pod@3"]
    assert [each.request_delete_range.key for each in found[2:]] == [b"new", b"its"]


def test_rewind_keeps_nodes_and_mirror_pods_but_not_ordinary_pods() -> None:
    mirror = b'{"metadata":{"annotations":{"kubernetes.io/config.mirror":"1"}}}'
    assert is_excluded_from_rewind(KeyValue(key=b"/registry/pods/kube-system/etcd-node-0", value=mirror))
    assert is_excluded_from_rewind(KeyValue(key=b"/registry/minions/node-0", value=b"{}"))
    assert not is_excluded_from_rewind(KeyValue(key=b"/registry/pods/default/web", value=b"{}"))


def test_rewind_keeps_the_write_fence_key_in_the_store() -> None:
    """Without the key, a write that was stopped by the first fence could succeed after all."""
    assert is_excluded_from_rewind(KeyValue(key=FENCE_KEY, value=b"0"))


def nodes(ready: str = "True", *, taints: tuple[str, ...] = (), **parts: Any) -> dict[bytes, KeyValue]:
    conditions = [{"type": "Ready", "status": ready}, *parts.pop("conditions", ())]
    resources = {"cpu": "1"} | parts.pop("capacity", {})
    node = {
        "metadata": {"name": "a"} | parts.pop("metadata", {}),
        "spec": ({"taints": [{"key": key} for key in taints]} if taints else {}) | parts,
        "status": {"conditions": conditions, "capacity": resources, "allocatable": resources},
    }
    return {b"a": KeyValue(key=b"a", value=json.dumps(node).encode(), mod_revision=7)}


def test_a_node_loses_what_clients_have_written_and_keeps_the_reports_of_its_kubelet() -> None:
    zone, unready = {"labels": {"zone": "a"}}, "node.kubernetes.io/not-ready"
    now = nodes(
        "False",
        taints=(unready, "example.com/busy"),
        metadata={"labels": {"done": "yes"}, "annotations": {"state": "complete"}},
        unschedulable=True,
        conditions=[{"type": "Tuned", "status": "True"}],
        capacity={"example.com/gpu": "1"},
    )
    (transaction,) = node_rewind_transactions(nodes(metadata=zone), now)
    expected = nodes("False", taints=(unready,), metadata=zone)
    assert json.loads(transaction.success[0].request_put.value) == json.loads(expected[b"a"].value)
    assert transaction.compare[0].mod_revision == 7
    assert node_rewind_transactions(nodes(metadata=zone), expected) == []


def test_a_deleted_node_returns_and_a_new_one_is_deleted() -> None:
    assert node_rewind_transactions(nodes(), {})[0].success[0].request_put.key == b"a"
    assert node_rewind_transactions({}, nodes())[0].success[0].request_delete_range.key == b"a"


def test_compressed_objects_are_read_as_json() -> None:
    mirror = b'{"metadata":{"annotations":{"kubernetes.io/config.mirror":"%b"}}}' % (b"1" * 1000)
    kv = KeyValue(key=b"/registry/pods/default/a", value=compress(mirror))
    assert is_excluded_from_rewind(kv)
    assert json_by_key([kv]) == {"pods/default/a": mirror}


def leases(revision: int, holders: dict[str, str], *, renewed: str = "") -> dict[bytes, KeyValue]:
    found = {}
    for name, holder in holders.items():
        key = f"/registry/leases/{name}".encode()
        value = json.dumps({"spec": {"holderIdentity": holder, "renewTime": renewed}}).encode()
        found[key] = KeyValue(key=key, value=value, mod_revision=revision)
    return found


def test_leases_are_rewound_except_those_of_nodes_components_and_running_elections() -> None:
    before = leases(1, {"a/running": "x", "a/free": "", "a/deleted": "x"}) | leases(1, {"a/edited": "x"})
    new = dict.fromkeys(["kube-system/operator", "kube-system/kube-scheduler", "kube-node-lease/node-0"], "y")
    now = leases(2, {"a/running": "y", "a/free": "y"} | new, renewed="later") | leases(2, {"a/edited": "y"})
    found = lease_rewind_operations(before, now)
    keys = [(each.request_put.key or each.request_delete_range.key).decode() for each in found]
    names = [key.removeprefix("/registry/leases/") for key in keys]
    assert names == ["a/free", "a/deleted", "a/edited", "kube-system/operator"]
