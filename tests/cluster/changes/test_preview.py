"""What a change finds out before it begins."""

import socket

from msgspec.structs import replace

from minik8s.cluster.changes import preview
from minik8s.cluster.changes.usage import can_take_files_away
from minik8s.cluster.directory.record import NodeSettings, PublishedPort
from minik8s.kit.linux.node_mounts import NodeMount
from tests.cluster.factories import recorded


def test_udp_port_of_another_program_is_refused_although_the_cluster_has_its_number_for_tcp(tmp_path):
    with socket.socket(type=socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        tcp = PublishedPort("127.0.0.1", other.getsockname()[1], 30053, "node-0")
        stored = recorded(published_ports=[tcp])
        both = replace(stored, published_ports=[tcp, replace(tcp, protocol="UDP")])
        assert "the port is in use" in preview._new_port_error(stored, both, tmp_path / "a")


def test_pods_are_read_if_the_mount_of_a_single_node_goes():
    stored = recorded(node_settings=[NodeSettings(mounts=[NodeMount(node_path="/src", machine_path="/usr")])])
    assert can_take_files_away(stored, recorded())
    assert not can_take_files_away(stored, replace(stored, nodes=3))
