"""The commands of `kind` on clusters that do not run. tests/e2e/test_from_kind.py starts one."""

import json
import shutil
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from minik8s.api.documents import Document
from minik8s.cli.kind.program import main
from minik8s.cli.options.cluster_selection import select_cluster_directory
from minik8s.client.blocking import kubeconfig
from minik8s.cluster.directory import protected_clusters
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.ownership import DELETED_RECORD
from minik8s.cluster.directory.record_files import RECORD, ClusterError, default_data_directory
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.startup import installed_models
from minik8s.cluster.startup.wait_until_ready import StartupError

Kind = Callable[[str], str]


def fail_start(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hides runc and all other programs, and ends the start of a cluster as soon as it has its record."""

    def refuse() -> None:
        raise StartupError("it does not start")

    monkeypatch.setattr(shutil, "which", lambda *args, **options: None)
    monkeypatch.setattr(installed_models, "check_installed_models", refuse)


@pytest.fixture
def kind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Kind:
    """Runs a command line, and returns its standard output. A failure raises SystemExit with its message."""
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    monkeypatch.delenv("KIND_CLUSTER_NAME", raising=False)
    monkeypatch.chdir(tmp_path)

    def run(line: str) -> str:
        monkeypatch.setattr(sys, "argv", ["kind", *line.split()])
        main()
        return capsys.readouterr().out

    return run


def stopped_cluster(name: str = "kind-ci", *, kind_name: str = "ci") -> Path:
    directory = default_data_directory() / name
    resolve_settings(directory, RequestedSettings(name=name, kind_name=kind_name))
    return directory


def write_other_kubeconfig(cluster: Document, current: str) -> Document:
    """Writes the entries of a cluster `ci` of the original kind, and a further context for it."""
    context = {"cluster": "kind-ci", "user": "kind-ci"}
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "kind-ci", "cluster": {"server": "https://other.invalid"} | cluster}],
        "users": [{"name": "kind-ci", "user": {"token": "mine"}}],
        "contexts": [
            {"name": "kind-ci", "context": context | {"namespace": "a"}},
            {"name": "derived", "context": context},
        ],
        "current-context": current,
    }
    Path("config").write_text(json.dumps(document))
    return document


@pytest.mark.parametrize(
    "command", ["create cluster", "delete cluster", "get kubeconfig", "load image-archive /dev/null"]
)
def test_cluster_of_minik8s_up_is_left_alone(kind: Kind, command: str) -> None:
    directory = stopped_cluster(kind_name="")
    with pytest.raises(SystemExit, match="kind has not created"):
        kind(f"{command} --name ci")
    assert (directory / RECORD).exists()
    assert kind("get clusters") == ""


def test_copied_directory_is_no_cluster_of_kind(kind: Kind) -> None:
    copy = shutil.copytree(stopped_cluster(), default_data_directory() / "kind-copy")
    assert kind("get clusters") == "ci\n"
    assert resolve_settings(copy, RequestedSettings(name="kind-copy")).context == "minik8s-kind-copy"


def test_second_creation_fails_and_keeps_the_first_cluster(kind: Kind) -> None:
    stopped_cluster()
    with pytest.raises(SystemExit, match="already exist"):
        kind("create cluster -n ci")
    assert kind("get clusters") == "ci\n"


@pytest.mark.parametrize(("flag", "listed"), [("--retain=false", ""), ("--retain", "kind\n")])
def test_failed_creation_leaves_a_cluster_only_on_request(
    kind: Kind, monkeypatch: pytest.MonkeyPatch, flag: str, listed: str
) -> None:
    fail_start(monkeypatch)
    with pytest.raises(SystemExit, match="does not start"):
        kind(f"create cluster {flag}")
    assert kind("get clusters") == listed


def test_cluster_gets_the_default_engine_on_a_machine_without_runc(kind: Kind, monkeypatch: pytest.MonkeyPatch) -> None:
    fail_start(monkeypatch)
    with pytest.raises(SystemExit, match="does not start"):
        kind("create cluster --retain")
    assert load_cluster(default_data_directory() / "kind-kind").engine == "process"


def test_deletion_removes_contexts_keeps_their_files_and_can_be_repeated(kind: Kind) -> None:
    directory = stopped_cluster()
    kind("export kubeconfig -n ci --kubeconfig other")
    assert kubeconfig.read_file(Path("other"))["current-context"] == "kind-ci"
    for _ in range(2):
        kind("delete cluster -n ci --kubeconfig other")
        assert not directory.exists()
        assert "kind-ci" not in Path("other").read_text()


def test_deletion_keeps_the_context_of_the_original_kind(kind: Kind) -> None:
    stopped_cluster()
    foreign = kind("get kubeconfig -n ci").replace("authority-data: ", "authority-data: AAAA")
    Path("config").write_text(foreign)
    kind("delete cluster -n ci")
    assert Path("config").read_text() == foreign


@pytest.mark.parametrize("current", ["kind-ci", "derived", ""])
@pytest.mark.parametrize("cluster", [{"certificate-authority-data": "b3RoZXI="}, {"insecure-skip-tls-verify": True}])
def test_foreign_kubeconfig_context_of_the_same_name_is_renamed_and_restored_on_deletion(
    kind: Kind, cluster: Document, current: str
) -> None:
    before = write_other_kubeconfig(cluster, current)
    stopped_cluster()
    for _ in range(2):
        kind("export kubeconfig -n ci")
    meanwhile = kubeconfig.read_file(Path("config"))
    servers = {entry["name"]: entry["cluster"]["server"] for entry in meanwhile["clusters"]}
    reached = {entry["name"]: servers[entry["context"]["cluster"]] for entry in meanwhile["contexts"]}
    assert reached.pop(meanwhile["current-context"]).startswith("https://127.0.0.1:")
    assert reached == {"kind-ci.displaced": "https://other.invalid", "derived": "https://other.invalid"}

    kind("delete cluster -n ci")
    # As in kind, commands after the deletion must not reach a cluster that they were not written for.
    assert kubeconfig.read_file(Path("config")) == before | {"current-context": current.replace("derived", "")}


@pytest.mark.parametrize("is_exported", [False, True])
@pytest.mark.parametrize("trust", [{"certificate-authority": "ca.crt"}, {"insecure-skip-tls-verify": True}])
def test_entries_of_another_cluster_at_the_same_port_stay(kind: Kind, trust: Document, is_exported: bool) -> None:
    stopped_cluster()
    (own,) = yaml.safe_load(kind("get kubeconfig -n ci"))["clusters"]
    before = write_other_kubeconfig(trust | {"server": own["cluster"]["server"]}, "kind-ci")
    if is_exported:
        kind("export kubeconfig -n ci")
    kind("delete cluster -n ci")
    assert kubeconfig.read_file(Path("config")) == before


def test_own_entries_are_removed_after_a_suite_has_replaced_their_server_and_ca(kind: Kind) -> None:
    stopped_cluster()
    document = yaml.safe_load(kind("get kubeconfig -n ci"))
    document["clusters"][0]["cluster"] = {"server": "https://tunnel.invalid", "insecure-skip-tls-verify": True}
    Path("config").write_text(json.dumps(document))
    kind("delete cluster -n ci")
    assert "kind-ci" not in Path("config").read_text()


def test_failed_creation_leaves_the_entries_of_another_cluster(kind: Kind, monkeypatch: pytest.MonkeyPatch) -> None:
    before = write_other_kubeconfig({"certificate-authority-data": "b3RoZXI="}, "kind-ci")
    fail_start(monkeypatch)
    with pytest.raises(SystemExit, match="does not start"):
        kind("create cluster -n ci")
    assert kubeconfig.read_file(Path("config")) == before


def test_kubeconfig_is_restored_after_two_clusters_of_the_same_name_are_deleted(
    kind: Kind, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = write_other_kubeconfig({}, "kind-ci")
    homes = [str(Path(name).absolute()) for name in ("first", "second")]
    for home in homes:
        monkeypatch.setenv("XDG_DATA_HOME", home)
        stopped_cluster()
        kind("export kubeconfig -n ci")
    for home in reversed(homes):
        monkeypatch.setenv("XDG_DATA_HOME", home)
        kind("delete clusters --all")
    assert kubeconfig.read_file(Path("config")) == before


def test_new_nodes_have_the_names_of_kind_and_old_ones_keep_theirs(kind: Kind, monkeypatch: pytest.MonkeyPatch) -> None:
    stopped_cluster()
    Path("kind.yaml").write_text("{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, nodes: [{}, {role: worker}]}")
    fail_start(monkeypatch)
    with pytest.raises(SystemExit, match="does not start"):
        kind("create cluster -n new --config kind.yaml --retain")
    assert kind("get nodes -n new") == "new-control-plane\nnew-worker\n"
    assert kind("get nodes -n ci") == "node-0\nnode-1\n"
    assert kind("get nodes -n missing") == ""
    assert len(kind("get nodes -A").split()) == 4


def test_interrupted_deletion_is_finished(kind: Kind) -> None:
    directory = stopped_cluster()
    (directory / RECORD).rename(directory / DELETED_RECORD)
    kind("delete cluster -n ci")
    assert not directory.exists()


def test_commands_of_minik8s_name_the_cluster_of_the_context(kind: Kind, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = stopped_cluster()
    stopped_cluster("other", kind_name="")
    monkeypatch.setenv("KIND_CLUSTER_NAME", "ci")
    kind("export kubeconfig")
    with pytest.raises(ClusterError, match=f"kubectl uses {directory.name}"):
        select_cluster_directory(None, None)


@pytest.mark.parametrize(
    "line",
    ["-v=3 get -q kubeconfig -n=ci", "--name ci get kubeconfig --internal=false", "get --name=ci kubeconfig -v 1"],
)
def test_flags_are_read_as_go_programs_read_them(kind: Kind, line: str) -> None:
    stopped_cluster()
    assert yaml.safe_load(kind(line))["current-context"] == "kind-ci"


def test_exported_logs_leave_out_what_links_lead_to(kind: Kind, tmp_path: Path) -> None:
    logs = stopped_cluster() / "kubelet-node-0/logs/pod/web"
    logs.mkdir(parents=True)
    (logs / "0.log").write_text("started")
    (tmp_path / "private").touch()
    (logs / "1.log").symlink_to(tmp_path / "private")
    assert kind("export logs out -n ci") == "out\n"
    assert list(Path("out").rglob("*.log")) == [Path("out/node-0/pods/pod/web/0.log")]


@pytest.mark.parametrize(
    ("line", "named"),
    [
        ("delete clusters", "no cluster names"),
        ("build node-image", "kind build"),
        ("get kubeconfig --internal", "--internal"),
        ("create cluster --nodes 2", "--nodes"),
        ("create cluster --config missing.yaml", "missing.yaml"),
        ("delete cluster --name=", "not a valid cluster name"),
        ("export logs", 'no nodes found for cluster "kind"'),
    ],
)
def test_errors_name_their_cause(kind: Kind, line: str, named: str) -> None:
    with pytest.raises(SystemExit, match=f"ERROR: .*{named}"):
        kind(line)


@pytest.mark.parametrize(("words", "left"), [("one", "two\n"), ("--all", "")])
def test_deletion_of_several_clusters_takes_only_the_named_ones(kind: Kind, words: str, left: str) -> None:
    for name in ("one", "two"):
        stopped_cluster(f"kind-{name}", kind_name=name)
    kind(f"delete clusters {words}")
    assert kind("get clusters") == left


@pytest.mark.parametrize(("source", "error"), [("new/folder", "does not start"), ("file/folder", "cannot be created")])
def test_missing_source_of_a_mount_is_created_before_the_start(
    kind: Kind, monkeypatch: pytest.MonkeyPatch, source: str, error: str
) -> None:
    fail_start(monkeypatch)
    mounts = [{"hostPath": path, "containerPath": f"/{path}"} for path in ("file", source)]
    config = {"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4", "nodes": [{"extraMounts": mounts}]}
    Path("file").write_text(json.dumps(config))
    with pytest.raises(SystemExit, match=error):
        kind("create cluster --config file")
    assert Path(source).is_dir() == (source == "new/folder")


@pytest.mark.parametrize(
    ("flag", "is_warned"), [("", False), ("--nodes=node-0,node-1", False), ("--nodes=node-1", True)]
)
def test_load_warns_if_it_is_meant_for_only_some_nodes(
    kind: Kind, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], flag: str, is_warned: bool
) -> None:
    fail_start(monkeypatch)
    resolve_settings(default_data_directory() / "kind-ci", RequestedSettings(name="kind-ci", kind_name="ci", nodes=2))
    with pytest.raises(SystemExit, match="no program `docker`"):
        kind(f"load docker-image app -n ci {flag}")
    assert ("--nodes has no effect" in capsys.readouterr().err) == is_warned


@pytest.mark.parametrize("line", ["delete cluster", "export kubeconfig", "get kubeconfig"])
@pytest.mark.parametrize("variable", ["", "dev"])
def test_command_of_a_test_takes_the_users_cluster_only_by_its_flag(
    kind: Kind, monkeypatch: pytest.MonkeyPatch, line: str, variable: str
) -> None:
    name = variable or "kind"
    directory = stopped_cluster(f"kind-{name}", kind_name=name)
    monkeypatch.setenv("KIND_CLUSTER_NAME", variable)
    monkeypatch.setenv(protected_clusters.VARIABLE, protected_clusters.variable_value([directory]))
    with pytest.raises(SystemExit, match=f"is your own cluster.*add --name {name}$"):
        kind(line)
    assert load_cluster(directory)
    kind(f"delete cluster --name {name}")
    assert not directory.exists()


def test_a_test_that_deletes_all_clusters_leaves_those_of_the_user(kind: Kind, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = stopped_cluster("kind-dev", kind_name="dev")
    monkeypatch.setenv(protected_clusters.VARIABLE, protected_clusters.variable_value([directory]))
    stopped_cluster()
    kind("delete clusters --all")
    assert kind("get clusters") == "dev\n"
    kind("delete clusters dev")
    assert not directory.exists()


@pytest.mark.parametrize("variable", ["dev", "Not_valid"])
def test_nodes_of_all_clusters_are_listed_whatever_the_default_name_is(
    kind: Kind, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    directory = stopped_cluster("kind-dev", kind_name="dev")
    expected = kind("get nodes --name dev")
    monkeypatch.setenv("KIND_CLUSTER_NAME", variable)
    monkeypatch.setenv(protected_clusters.VARIABLE, protected_clusters.variable_value([directory]))
    assert kind("get nodes --all-clusters") == expected
