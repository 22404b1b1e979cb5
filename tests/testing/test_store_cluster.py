"""A store of real processes with its faults, and the client in them."""

import pytest

from minik8s.cluster.directory.record_files import ClusterError
from minik8s.store.client import StoreClient, StoreUnavailable


@pytest.mark.long
@pytest.mark.parametrize("fault", ["killed", "paused", "cut"])
def test_client_outlasts_a_fault_of_the_leader_that_it_uses(minik8s_store, fault):
    store = minik8s_store
    first = store.endpoints[store.names.index(store.leader())]
    endpoints = sorted(store.endpoints, key=lambda endpoint: endpoint != first)
    with StoreClient(endpoints) as client, StoreClient(endpoints) as observer, observer.watch("key") as watch:
        lock = client.lock("lock", ttl_s=30)
        client.put("key", "1", lock=lock)
        assert next(watch).kv.value == b"1"
        with getattr(store, fault)("leader") as name:
            client.put("key", "2", lock=lock)
            assert next(watch).kv.value == b"2"
            assert store.leader() != name
            with StoreClient(first, timeout_s=0.2) as alone, pytest.raises(StoreUnavailable):
                alone.get("key")
            if fault == "killed":
                with pytest.raises(ClusterError, match=f"{name} is killed"), store.paused(name):
                    pass
        client.put("key", "3", lock=lock)
        assert next(watch).kv.version == 3
    with pytest.raises(ClusterError, match="none of leader, follower, store-0"), store.killed("nobody"):
        pass
