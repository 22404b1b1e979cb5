"""Records of earlier releases are read in the current form."""

from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.directory.cluster import load_cluster, save_cluster
from minik8s.cluster.directory.record_files import FORMAT
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import recorded, wanted

PERIOD = "kubelet.eviction-pressure-transition-period"


def test_members_listen_at_the_ports_of_their_former_relay(tmp_path: Path) -> None:
    made = resolve_settings(tmp_path / "a", wanted(has_fault_injection=True, stores=1))
    relay_ports = {"links/health": 1, "store-0/peer-link": 2, "store-0/client-link": 3}
    save_cluster(msgspec.structs.replace(made, format=1, ports=made.ports | relay_ports), tmp_path / "a")
    assert load_cluster(tmp_path / "a").format == 5  # Releases with the relay refuse that.
    opened = resolve_settings(tmp_path / "a", wanted())
    assert opened.ports == made.ports | {"store-0/peer": 2, "store-0/client": 3}
    assert (opened.has_fault_injection, opened.format) == (True, FORMAT)


@pytest.mark.parametrize(("stored", "read"), [("300", "300s"), ("0.5", "0.5s"), ("5m", "5m")])
def test_bare_seconds_get_their_unit(tmp_path: Path, stored: str, read: str) -> None:
    save_cluster(recorded(extra_config={PERIOD: stored, "kubelet.max-pods": "30"}), tmp_path)
    assert load_cluster(tmp_path).extra_config == {PERIOD: read, "kubelet.max-pods": "30"}


def test_fault_injection_keeps_its_key_in_the_file(tmp_path: Path) -> None:
    save_cluster(recorded(has_fault_injection=True), tmp_path)
    assert msgspec.json.decode((tmp_path / "cluster.json").read_bytes())["links"] is True
