"""No cluster starts on an etcd that has the objects of another one."""

import pytest
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.cluster.directory.record import ExternalStore
from minik8s.cluster.directory.requested_settings import resolve_settings
from minik8s.cluster.startup.store_owner import StoreOccupancy, claim_store, other_owner
from minik8s.cluster.startup.wait_until_ready import StartupError
from minik8s.store.client import StoreClient
from minik8s.testing import StoreCluster
from tests.cluster.factories import wanted

CA = b"-----BEGIN CERTIFICATE-----\nours\n"


@pytest.mark.parametrize(
    ("occupancy", "is_new", "is_refused"),
    [
        (StoreOccupancy(has_keys=False), True, False),
        (StoreOccupancy(has_keys=True), True, True),
        (StoreOccupancy(has_keys=True, owner=b"uid earlier-name"), False, False),
        (StoreOccupancy(has_keys=True, owner=b"other shop", root_ca_config_map=CA), False, True),
        (StoreOccupancy(has_keys=True, root_ca_config_map=CA.replace(b"\n", b"\\n")), False, False),
        (StoreOccupancy(has_keys=True, root_ca_config_map=CA.replace(b"ours", b"other")), False, True),
        (StoreOccupancy(has_keys=True, root_ca_config_map=b"k8s:enc:aesgcm"), False, False),
    ],
    ids=["empty", "new cluster", "own", "other owner", "own CA", "other CA", "encrypted"],
)
def test_store_is_refused_if_its_keys_are_those_of_another_cluster(occupancy, is_new, is_refused):
    assert bool(other_owner(occupancy, "uid", CA, is_new=is_new)) == is_refused


@pytest.mark.long
def test_second_cluster_is_refused_until_the_keys_of_the_first_are_deleted(tmp_path):
    with StoreCluster(1) as members, StoreClient(members.endpoints) as client:
        store = ExternalStore(endpoints=[f"http://{members.endpoints[0].removeprefix('http://')}"])
        first, second = (resolve_settings(tmp_path / name, wanted(name, store=store)) for name in ("a", "b"))
        claim_store(first, tmp_path / "a", 10, is_new=True)
        claim_store(first, tmp_path / "a", 10, is_new=False)
        with pytest.raises(StartupError, match="created as 'a'"):
            claim_store(second, tmp_path / "b", 10, is_new=False)

        flags = [f"--data-dir={tmp_path}", f"--kubeconfig={tmp_path}/config", "--engine=fake"]
        done = CliRunner().invoke(main, ["up", "--name=c", f"--store-endpoints={store.endpoints[0]}", *flags])
        assert "del --prefix /registry/" in done.output
        assert not (tmp_path / "c/cluster.json").exists()

        client.delete(prefix="/registry/")
        claim_store(second, tmp_path / "b", 10, is_new=True)
