"""What `minik8s up` refuses before it starts anything."""

from pathlib import Path

import click
import pytest

from minik8s.cli.up import command
from minik8s.cli.up_startup import startup_timeout_s

ETCD = ("--store-endpoints", "https://127.0.0.1:2379")


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (("--store-keyfile", "FILE"), "--store-keyfile cannot be used without --store-endpoints"),
        (("--store-endpoints", ""), "--store-endpoints: no store endpoint is given"),
        (("--store-endpoints", "127.0.0.1:2379"), "store endpoints are URLs such as https://127.0.0.1:2379"),
        ((*ETCD, "--store-cafile", "FILE"), "need --store-cafile, --store-certfile, --store-keyfile"),
        (
            ("--store-endpoints", "http://127.0.0.1:2379", "--store-cafile", "FILE"),
            "cannot be used with --store-cafile",
        ),
        ((*ETCD, "--store-cafile", "missing.crt"), "'missing.crt' does not exist"),
    ],
)
def test_inconsistent_external_etcd_endpoint_and_tls_flags_are_rejected(
    tmp_path: Path, flags: tuple[str, ...], message: str
) -> None:
    file = tmp_path / "file.pem"
    file.touch()
    arguments = [str(file) if flag == "FILE" else flag for flag in flags]
    with pytest.raises(click.UsageError) as caught:
        command.main([*arguments, "--data-dir", str(tmp_path / "clusters")], standalone_mode=False)
    assert message in caught.value.message
    assert not (tmp_path / "clusters").exists()


def test_up_waits_longer_for_many_nodes() -> None:
    assert [startup_timeout_s(None, nodes, is_new_copy=False) for nodes in (None, 2, 100, 1000)] == [60, 60, 60, 330]
