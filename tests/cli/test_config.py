"""`minik8s up --config`, its --dry-run and `minik8s config`, together."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from minik8s.cli import config, up
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import wanted
from tests.e2e.harness import Cluster

_HEADER = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n"
_SMALL = "---\nengine: fake\nstores: 1\napiservers: 1\n"


@pytest.fixture
def data() -> Iterator[Path]:
    """A data directory whose path is short enough for sockets."""
    with tempfile.TemporaryDirectory(prefix="m8s-") as directory:
        yield Path(directory, "data")


def run_up(data: Path, text: str, *flags: str) -> Result:
    line = ["--config", "-", "--data-dir", str(data), "--kubeconfig", str(data / "kubeconfig"), *flags]
    return CliRunner().invoke(up.command, line, input=text, catch_exceptions=False)


@pytest.mark.parametrize(("flags", "name"), [((), "shop"), (("--name", "default"), "default")])
def test_dry_run_creates_nothing(data: Path, flags: tuple[str, ...], name: str) -> None:
    result = run_up(data, f"{_HEADER}name: shop\n{_SMALL}", "--dry-run", *flags)
    assert (result.exit_code, result.stdout) == (1, f"create the cluster {name}\n")
    assert not data.exists()


@pytest.mark.parametrize(
    ("text", "flags", "message"),
    [
        (f"{_SMALL}store: 1", (), "line 7: store: unknown key"),
        (f"nodes: [{{extraMounts: [{{hostPath: /missing, containerPath: /a}}]}}]\n{_SMALL}", (), "does not exist"),
        (_SMALL, ("--context", "other"), "cannot be used with --from or --context"),
        (_SMALL, ("--dry-run", "--force-new-cluster"), "--dry-run cannot be used with"),
    ],
)
def test_refused_file_creates_nothing(data: Path, text: str, flags: tuple[str, ...], message: str) -> None:
    result = run_up(data, _HEADER + text, *flags)
    assert result.exit_code
    assert message in result.stderr
    assert not data.exists()


def test_file_removes_no_node_from_a_stopped_cluster(data: Path) -> None:
    resolve_settings(data / "shop", wanted("shop", engine="fake", nodes=2))
    record = (data / "shop/cluster.json").read_bytes()
    result = run_up(data, f"{_HEADER}name: shop\nnodes: [{{role: worker}}]\n")
    assert result.exit_code == 1
    assert "a file cannot remove the node node-1" in result.stderr
    assert (data / "shop/cluster.json").read_bytes() == record


def test_dry_run_prints_only_the_edits_of_a_printed_file(data: Path) -> None:
    resolve_settings(data / "shop", wanted("shop", engine="fake", open_ports=[9443]))
    record = (data / "shop/cluster.json").read_bytes()
    text = CliRunner().invoke(config.command, ["--data-dir", str(data)], catch_exceptions=False).stdout
    same = run_up(data, text, "--dry-run")
    assert (same.exit_code, same.stdout) == (0, "")

    edited = run_up(data, text.replace("- 9443", "- 9444").replace("stores: 3", "stores: 1"), "--dry-run", "--nodes=3")
    assert edited.exit_code == 1
    assert edited.stdout.splitlines() == [
        "remove the open port 9443",
        "add the node node-2",
        "add the open port 9444",
        "change --stores from 3 to 1",
    ]
    assert (data / "shop/cluster.json").read_bytes() == record


@pytest.mark.long
def test_file_creates_a_cluster_and_changes_it_while_it_runs(data: Path) -> None:
    data.mkdir()
    cluster, file = Cluster(data), data / "cluster.yaml"
    nodes = "nodes:\n- role: control-plane\n- {role: worker, labels: {tier: web}}\n"
    file.write_text(_HEADER + nodes + _SMALL)
    try:
        cluster.up("--config", str(file))
        assert cluster.kubectl("get", "nodes", "-l", "tier=web", "-o", "name").split() == ["node/node-1"]

        file.write_text(f"{_HEADER}{nodes}- {{role: worker, labels: {{tier: db}}}}\n{_SMALL}")
        preview = cluster.up("--config", str(file), "--dry-run", "--gateway-api", check=False)
        assert preview.returncode == 1
        assert "add the label tier=db to node-2\ninstall the Gateway API" in preview.stdout
        cluster.up("--config", str(file))
        assert cluster.kubectl("get", "nodes", "-l", "tier=db", "-o", "name").split() == ["node/node-2"]

        file.write_text(cluster.minik8s("config").stdout)
        assert "no difference" in cluster.up("--config", str(file), "--dry-run").stdout
    finally:
        cluster.minik8s("down", "--delete", check=False)
