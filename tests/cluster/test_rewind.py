"""What has to be written for objects to be again what they were."""

from minik8s.cluster.rewind import is_excluded_from_rewind, rewind_operations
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
