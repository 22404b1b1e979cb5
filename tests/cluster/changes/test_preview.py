"""What a change finds out before it begins."""

import socket
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from minik8s.cluster.changes import preview
from minik8s.cluster.changes.usage import RunningCluster, can_take_files_away, with_usage
from minik8s.cluster.directory.cluster import save_cluster
from minik8s.cluster.directory.kubelet_directories import kubelet_directory
from minik8s.cluster.directory.record import NodeSettings, NodeTaint, PublishedPort
from minik8s.kit.linux.node_mounts import NodeMount
from tests.cluster.factories import recorded, wanted
from tests.helpers.factories import node_document, pod_document
from tests.helpers.ports import free_port

_SOCKET_TYPES = {"TCP": socket.SOCK_STREAM, "UDP": socket.SOCK_DGRAM}


def test_udp_port_of_another_program_is_refused_although_the_cluster_has_its_number_for_tcp(tmp_path):
    with socket.socket(type=socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        tcp = PublishedPort("127.0.0.1", other.getsockname()[1], 30053, "node-0")
        stored = recorded(published_ports=[tcp])
        both = replace(stored, published_ports=[tcp, replace(tcp, protocol="UDP")])
        assert "the port is in use" in preview._new_port_error(stored, both, tmp_path / "a")


@pytest.mark.parametrize(
    ("old", "new", "other", "error"),
    [
        ("127.0.0.1", "0.0.0.0", "127.0.0.2", "the port is in use"),
        ("127.0.0.1", "127.0.0.2", "127.0.0.2", "the port is in use"),
        ("127.0.0.1", "203.0.113.9", "", "does not have the address"),
        ("0.0.0.0", "203.0.113.9", "", "does not have the address"),
        ("127.0.0.1", "0.0.0.0", "", ""),
        ("127.0.0.1", "127.0.0.3", "127.0.0.2", ""),
        ("0.0.0.0", "127.0.0.1", "", ""),
    ],
)
@pytest.mark.parametrize("protocol", ["TCP", "UDP"])
def test_port_moves_only_to_an_address_at_which_it_is_free(tmp_path, protocol, old, new, other, error):
    with socket.socket(type=_SOCKET_TYPES[protocol]) as own, socket.socket(type=_SOCKET_TYPES[protocol]) as foreign:
        port = PublishedPort(old, free_port("0.0.0.0"), 30080, protocol=protocol)
        for server, ip in ((own, old), (foreign, other)):
            if ip:
                server.bind((ip, port.port))
                if protocol == "TCP":
                    server.listen()
        moved = recorded(published_ports=[replace(port, ip=new)])
        found = preview._new_port_error(recorded(published_ports=[port]), moved, tmp_path / "a")
    assert error in found and bool(found) == bool(error)


def test_pods_are_read_if_the_mount_of_a_single_node_goes():
    stored = recorded(node_settings=[NodeSettings(mounts=[NodeMount(node_path="/src", machine_path="/usr")])])
    assert can_take_files_away(stored, recorded())
    assert not can_take_files_away(stored, replace(stored, nodes=3))


@pytest.mark.parametrize("is_damaged", [False, True])
def test_mount_can_go_if_the_store_has_never_run(tmp_path, is_damaged):
    directory = tmp_path / "a"
    (directory / "store-0/wal").mkdir(parents=True)
    if is_damaged:
        (directory / "store-0/wal/rest").write_text("?")
    save_cluster(recorded(has_own_files=True, mounts=[NodeMount(node_path="/src", machine_path=__file__)]), directory)
    assert bool(preview.preview_change(directory, wanted(unmounted_paths=["/src"])).refusals) == is_damaged


@pytest.mark.parametrize("content", ["", "rows"])
def test_empty_file_keeps_no_node_and_prevents_no_mount(tmp_path, content):
    for node in ("node-0", "node-1"):
        (tmp_path / f"volumes/host-paths-{node}").mkdir(parents=True)
        (tmp_path / f"volumes/host-paths-{node}/lock").write_text(content)
    api = SimpleNamespace(get=lambda *_, **__: {"items": [], "metadata": {}})
    changed = recorded(nodes=1, mounts=[NodeMount(node_path="/lock", machine_path=__file__)])
    usage = with_usage(RunningCluster(), api, recorded(), changed, tmp_path)
    assert bool(usage.node_files) == bool(usage.covered_files["node-0"]) == bool(content)


@pytest.mark.parametrize(("effect", "filled"), [("NoExecute", {("u", "cache")}), ("NoSchedule", set())])
def test_empty_dirs_are_read_on_a_node_whose_new_taint_evicts(tmp_path, effect, filled):
    folder = kubelet_directory(tmp_path, "kubelet-node-1", {}) / "pods/u/volumes/kubernetes.io~empty-dir/cache"
    folder.mkdir(parents=True)
    (folder / "rows").write_text("1")
    spec = {"nodeName": "node-1", "volumes": [{"name": "cache", "emptyDir": {}}]}
    pods = [pod_document(metadata={"uid": "u"}, spec=spec)]
    api = SimpleNamespace(get=lambda path, **_: {"items": pods if "/pods" in path else [], "metadata": {}})
    changed = recorded(node_settings=[NodeSettings(), NodeSettings(taints=[NodeTaint(key="gpu", effect=effect)])])
    running = RunningCluster(restated_nodes=[node_document("node-1")])
    assert with_usage(running, api, recorded(), changed, tmp_path).filled_empty_dirs == filled
