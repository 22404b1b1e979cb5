"""What the record in a data directory means for the flags of a restart."""

import pytest

from minik8s.cli.etcd.member_config import member_config
from minik8s.store.cluster_record import write_cluster
from minik8s.store.initial_cluster import parse_cluster
from tests.store.backups.member_logs import put, write_log


def test_error_about_the_scheme_blames_the_record_and_not_the_corrected_flag(tmp_path):
    (tmp_path / "wal").mkdir()
    members = "a=http://127.0.0.1:1,b=http://127.0.0.1:2"
    write_cluster(tmp_path, parse_cluster(members, "token"), is_synced=False)
    values = {
        "name": "a",
        "data-dir": str(tmp_path),
        "listen-peer-urls": ("https://127.0.0.1:1",),
        "initial-cluster": members.replace("http", "https"),
    }
    with pytest.raises(ValueError, match=r"--initial-cluster is ignored, because .* has a record of the peers http://"):
        member_config(values)


@pytest.mark.parametrize(
    ("flags", "name", "url"),
    [
        pytest.param({}, "a", "http://h:1", id="short command"),
        pytest.param({"name": "new"}, "new", "http://h:1", id="new name"),
        pytest.param({"name": "b"}, "b", "http://h:2", id="name of a peer"),
        pytest.param({"initial-advertise-peer-urls": ("http://h:3",)}, "a", "http://h:3", id="new URL"),
    ],
)
def test_forced_member_keeps_its_name_and_url_unless_flags_give_others(tmp_path, flags, name, url):
    write_log(tmp_path, put(b"key"))
    write_cluster(tmp_path, parse_cluster("b=http://h:2,a=http://h:1", "token"), is_synced=False)
    config = member_config({"data-dir": str(tmp_path), "force-new-cluster": True, **flags})
    assert (config.name, config.cluster.peer_urls) == (name, {name: (url,)})
