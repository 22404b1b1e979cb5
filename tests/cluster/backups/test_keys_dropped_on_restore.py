"""What is left out of a lost cluster's store, and what is not."""

import pytest

from minik8s.cluster.backups import keys_dropped_on_restore


def is_left_out(key: str, selectors: list[keys_dropped_on_restore.Selector]) -> bool:
    name = key.encode()
    return any(start <= name < end if end else name == start for start, end in selectors)


@pytest.mark.parametrize(
    ("key", "is_out"),
    [
        ("endpointslices/default/kubernetes-192.0.2.1-6443", True),
        ("endpointslices/default/kubernetes", True),
        ("endpointslices/default/kubernetesque", False),
        ("endpointslices/default/kubernetes-dashboard", False),
        ("endpointslices/default/web-x2x4z", False),
        ("endpointslices/kube-system/kube-dns-b", True),
        ("configmaps/kube-system/minik8s-join", True),
        ("configmaps/kube-system/minik8s-joining", False),
        ("secrets/kube-system/minik8s-control-plane-abcdef", True),
        ("secrets/kube-system/bootstrap-token-abcdef", False),
        ("minions/b", False),
    ],
)
def test_addresses_of_old_api_servers_are_dropped(key, is_out):
    assert is_left_out(f"/registry/{key}", keys_dropped_on_restore.machine_address_keys()) == is_out


def test_restore_drops_all_except_the_named_nodes():
    names = ["a", "node-0", "node-1", "node-10", "node-2", "z"]
    keys = [f"/registry/minions/{name}" for name in names]
    kept = [is_left_out(key, keys_dropped_on_restore.node_keys_except(["node-1", "node-0"])) for key in keys]
    assert kept == [True, False, False, True, True, True]
    assert is_left_out("/registry/minions/a", keys_dropped_on_restore.node_keys_except([]))
    assert not is_left_out("/registry/minionsx", keys_dropped_on_restore.node_keys_except([]))
