"""Commands without --name are about the cluster that their user can only mean."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.cli.options.cluster_selection import select_cluster_directory
from minik8s.cluster.directory.record_files import ClusterError
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings


@pytest.fixture
def data(tmp_path: Path) -> Iterator[Path]:
    """A short path: unix sockets may live below it."""
    with tempfile.TemporaryDirectory(prefix="m8s-") as made:
        yield Path(made)


@pytest.fixture
def context(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The user's kubeconfig."""
    file = tmp_path / "config"
    monkeypatch.setenv("KUBECONFIG", str(file))
    return file


@pytest.mark.parametrize(
    ("there", "current", "chosen"),
    [
        (["default"], "", "default"),
        (["a"], "", "a"),
        (["a"], "somewhere-else", "a"),
        (["a", "default"], "minik8s-default", "default"),
        (["a", "default"], "production", "default"),
    ],
)
def test_default_cluster_is_selected_without_a_name(
    data: Path, context: Path, there: list[str], current: str, chosen: str
) -> None:
    context.write_text(yaml.safe_dump({"current-context": current}))
    for name in there:
        resolve_settings(data / name, RequestedSettings(name=name))
    assert select_cluster_directory(None, data).name == chosen


@pytest.mark.parametrize(
    ("there", "name", "said"),
    [
        ([], None, r"cluster default does not exist in .* \(existing clusters: none\)$"),
        (["a", "b"], None, r"\(a, b\): select one with --name$"),
        (["a", "b"], "c", r"cluster c does not exist in .* \(existing clusters: a, b\)$"),
    ],
)
def test_unknown_or_ambiguous_cluster_is_an_error(
    data: Path, context: Path, there: list[str], name: str | None, said: str
) -> None:
    context.write_text("{broken")
    for one in there:
        resolve_settings(data / one, RequestedSettings(name=one))
    with pytest.raises(ClusterError, match=said):
        select_cluster_directory(name, data)


def test_clusters_are_listed(data: Path, context: Path) -> None:
    none = CliRunner().invoke(main, ["clusters", "--data-dir", str(data)])
    assert "create one with minik8s up" in none.output
    for name, engine in (("b", "fake"), ("a", "process")):
        resolve_settings(data / name, RequestedSettings(name=name, engine=engine))
    context.write_text(yaml.safe_dump({"current-context": "minik8s-b"}))
    shown = CliRunner().invoke(main, ["clusters", "--data-dir", str(data)]).output.splitlines()
    assert [line.split()[:4] for line in shown[1:]] == [
        ["a", "stopped", "process", "2"],
        ["*", "b", "stopped", "fake"],
    ]


@pytest.mark.parametrize(
    "line",
    [
        "down --delete",
        "leave",
        "remove-machine 192.0.2.2 --force",
        "store member remove store-0",
        "store member repair store-0",
        "image remove web",
        "image prune",
        "restore config --store-only",
        "up --force-new-cluster",
        "fault damage store-0",
        "certs renew",
        "token create",
        "backup file --passphrase-file config",
        "snapshot save saved",
    ],
)
def test_command_that_destroys_replaces_or_exports_needs_a_name_among_several_clusters(
    data: Path, context: Path, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    monkeypatch.chdir(context.parent)
    context.write_text(yaml.safe_dump({"current-context": "minik8s-default"}))
    for name in ("default", "b"):
        resolve_settings(data / name, RequestedSettings(name=name))

    done = CliRunner().invoke(main, [*line.split(), "--data-dir", str(data)])

    assert done.exit_code == 1
    offered = [sorted(command.split()) for command in done.output.splitlines()[1:]]
    assert offered == [sorted(f"minik8s {line} --name {name} --data-dir {data}".split()) for name in ("b", "default")]


@pytest.mark.parametrize("line", ["fault kill store-0", "down", "clock +1h", "status", "env", "store member add"])
def test_other_command_does_not_take_default_while_kubectl_uses_another_local_cluster(
    data: Path, context: Path, line: str
) -> None:
    context.write_text(yaml.safe_dump({"current-context": "minik8s-b"}))
    for name in ("default", "b"):
        resolve_settings(data / name, RequestedSettings(name=name))
    done = CliRunner().invoke(main, [*line.split(), "--data-dir", str(data)])
    assert done.exit_code == 1
    assert "select one with --name. kubectl uses b" in done.output


@pytest.mark.parametrize("line", ["store member list", "store member remove store-0"])
def test_ambiguous_cluster_does_not_lead_to_the_store_at_the_usual_port(
    data: Path, context: Path, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(data))
    monkeypatch.delenv("ETCDCTL_ENDPOINTS", raising=False)
    for name in ("a", "b"):
        resolve_settings(data / "minik8s" / name, RequestedSettings(name=name))
    assert "there are several clusters" in CliRunner().invoke(main, line.split()).output
