"""The mounts that a volume reaches through links."""

from pathlib import Path

import msgspec

from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.linked_mounts import linked_mount_paths
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.kit.linux.node_mounts import NodeMount
from tests.helpers.namespaces import needs_user_namespaces


@needs_user_namespaces
def test_link_is_followed_in_a_directory_that_a_container_has_closed(tmp_path: Path) -> None:
    directory = tmp_path / "shop"
    mount = NodeMount(node_path="/no/shop/uploads", machine_path=str(tmp_path / "uploads"))
    resolve_settings(directory, RequestedSettings(name="shop"))
    cluster = msgspec.structs.replace(load_cluster(directory), mounts=[mount])
    closed = directory / "volumes/host-paths-node-0/no/shop"
    closed.mkdir(parents=True)
    (closed / "current").symlink_to("uploads")
    closed.chmod(0)
    try:
        assert linked_mount_paths(Path("/no/shop/current"), "node-0", cluster, directory) == [Path(mount.node_path)]
    finally:
        closed.chmod(0o700)
