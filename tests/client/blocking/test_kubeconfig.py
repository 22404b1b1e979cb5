"""Kubeconfig files: entries go in and out, everything else stays."""

import base64
import os
import stat
import subprocess
import sys
import threading
from pathlib import Path

import pytest
import yaml

from minik8s.client.blocking import kubeconfig
from minik8s.client.blocking.kubeconfig import KubeconfigError, read_file
from minik8s.kit.crypto.tls import CertificateAuthority, reencode_key
from tests.helpers.thorough import seeds
from tests.kubectl.awkward_kubeconfigs import entries_seen_by_kubectl, generate_kubeconfig


@pytest.fixture
def added(tmp_path: Path) -> dict:
    identity = CertificateAuthority(tmp_path / "pki").issue("admin", user="kubernetes-admin", groups=["system:masters"])
    return kubeconfig.admin_kubeconfig("minik8s-a", "https://127.0.0.1:1", identity)


def other(name: str) -> dict:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "preferences": {"colors": True},
        "clusters": [{"name": name, "cluster": {"server": "https://example:6443"}}],
        "users": [{"name": name, "user": {"token": "secret"}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name, "namespace": "x"}}],
        "current-context": name,
    }


def test_new_kubeconfig_has_mode_0600_and_only_the_added_context(tmp_path: Path, added: dict) -> None:
    path = tmp_path / "new/config"
    kubeconfig.add_entries(path, added)
    assert yaml.safe_load(path.read_text()) == added
    assert stat.S_IMODE(path.stat().st_mode) == 0o600


def test_adding_and_removing_a_context_keeps_other_contexts(tmp_path: Path, added: dict) -> None:
    path = tmp_path / "config"
    path.write_text(yaml.dump(other("prod")))
    kubeconfig.add_entries(path, added)
    document = yaml.safe_load(path.read_text())
    assert [entry["name"] for entry in document["contexts"]] == ["prod", "minik8s-a"]
    assert document["current-context"] == "minik8s-a"
    kubeconfig.remove_entries(path, "minik8s-a")
    assert yaml.safe_load(path.read_text()) == other("prod") | {"current-context": ""}


def test_adding_the_same_context_twice_creates_no_duplicates(added: dict) -> None:
    moved = kubeconfig.merge_entries(added, added | {"current-context": "minik8s-a"})
    assert [len(moved[section]) for section in ("clusters", "users", "contexts")] == [1, 1, 1]


def test_context_keeps_its_namespace_unless_the_cluster_is_another_one(added: dict) -> None:
    context = added["contexts"][0]["context"] | {"namespace": "shop"}
    chosen = added | {"contexts": [{"name": "minik8s-a", "context": context}]}
    assert kubeconfig.merge_entries(chosen, added) == chosen
    of_deleted_cluster = chosen | {"clusters": [{"name": "minik8s-a", "cluster": {"certificate-authority-data": "x"}}]}
    assert kubeconfig.merge_entries(of_deleted_cluster, added) == added


@pytest.mark.parametrize("is_same_cluster", [True, False])
def test_refreshing_changes_only_the_credentials_of_the_same_cluster(
    tmp_path: Path, added: dict, is_same_cluster: bool
) -> None:
    cluster = added["clusters"][0]["cluster"] | {"server": "https://k8s.example:6443"}
    cluster |= {} if is_same_cluster else {"certificate-authority-data": "eA=="}
    before = added | {
        "clusters": [{"name": "minik8s-a", "cluster": cluster}],
        "users": [{"name": "minik8s-a", "user": {"client-certificate-data": "eA=="}}],
        "current-context": "staging",
    }
    path = tmp_path / "config"
    path.write_text(yaml.dump(before))
    assert kubeconfig.refresh_entries(path, added) == is_same_cluster
    assert yaml.safe_load(path.read_text()) == before | ({"users": added["users"]} if is_same_cluster else {})


def test_sections_that_are_null_are_taken_as_empty(added: dict) -> None:
    assert (
        kubeconfig.merge_entries({"clusters": None, "users": None, "contexts": None}, added)["users"] == added["users"]
    )
    assert kubeconfig.without_entries({"clusters": None}, "x")["clusters"] == []


def test_removing_a_context_keeps_a_different_current_context() -> None:
    assert kubeconfig.without_entries(other("prod"), "minik8s-a")["current-context"] == "prod"


def test_file_is_deleted_when_it_becomes_empty(tmp_path: Path, added: dict) -> None:
    path = tmp_path / "config"
    kubeconfig.add_entries(path, added)
    kubeconfig.remove_entries(path, "minik8s-a")
    assert not path.exists()
    kubeconfig.remove_entries(path, "minik8s-a")


@pytest.mark.parametrize("text", ["a: [", "- list\n", "just words", "users: {name: a}", "users: [a]"])
def test_invalid_kubeconfig_is_rejected_and_not_changed(tmp_path: Path, added: dict, text: str) -> None:
    path = tmp_path / "config"
    path.write_text(text)
    with pytest.raises(KubeconfigError, match="left as it is"):
        kubeconfig.add_entries(path, added)
    assert path.read_text() == text
    assert not path.with_name("config.lock").exists()


@pytest.mark.long
def test_lock_of_a_killed_process_is_taken_over(tmp_path: Path, added: dict) -> None:
    script = "import os, pathlib, sys; from minik8s.client.blocking.kubeconfig import edit_file\n"
    script += "edit_file(pathlib.Path(sys.argv[1]), lambda document: os._exit(0))"
    subprocess.run([sys.executable, "-c", script, tmp_path / "config"], check=True)
    assert (tmp_path / "config.lock").exists()
    kubeconfig.add_entries(tmp_path / "config", added)
    assert not (tmp_path / "config.lock").exists()


def test_symlinked_kubeconfig_is_written_through_the_link(tmp_path: Path, added: dict) -> None:
    (tmp_path / "link").symlink_to(tmp_path / "real")
    kubeconfig.add_entries(tmp_path / "link", added)
    assert (tmp_path / "link").is_symlink()
    assert (tmp_path / "real").exists()


def test_uncreatable_kubeconfig_directory_error_suggests_the_kubeconfig_flag(tmp_path: Path, added: dict) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(KubeconfigError, match="give --kubeconfig FILE"):
        kubeconfig.add_entries(tmp_path / "file/config", added)


@pytest.mark.parametrize(
    ("listed", "existing", "chosen"),
    [("a:b", ["b"], "b"), ("a:b", [], "b"), (":a", ["a"], "a"), ("a:b", ["a", "b"], "a")],
)
def test_file_to_write_is_chosen_from_the_kubeconfig_variable_as_in_kubectl(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, listed: str, existing: list[str], chosen: str
) -> None:
    monkeypatch.setenv("KUBECONFIG", ":".join(str(tmp_path / part) if part else "" for part in listed.split(":")))
    for name in existing:
        (tmp_path / name).write_text("")
    assert kubeconfig.user_kubeconfig_path() == tmp_path / chosen


def test_concurrent_kubeconfig_writers_lose_no_context(tmp_path: Path, added: dict) -> None:
    path = tmp_path / "config"
    names = [f"c{i}" for i in range(8)]

    def write(name: str) -> None:
        kubeconfig.add_entries(path, other(name))

    threads = [threading.Thread(target=write, args=(name,)) for name in names]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(entry["name"] for entry in yaml.safe_load(path.read_text())["contexts"]) == names


def test_key_of_an_existing_cluster_is_written_as_ec_private_key(tmp_path: Path) -> None:
    identity = CertificateAuthority(tmp_path).issue("admin", user="a", is_pkcs8=True)
    document = kubeconfig.admin_kubeconfig("a", "https://127.0.0.1:1", identity)
    key = base64.b64decode(document["users"][0]["user"]["client-key-data"])
    assert key.startswith(b"-----BEGIN EC PRIVATE KEY-----\n")
    assert reencode_key(key, is_pkcs8=True) == identity.key_file.read_bytes()


@pytest.mark.parametrize("end", ["---\n", "---\n# nothing\n---\n", "...\n"])
def test_kubeconfig_that_ends_with_a_separator_is_edited(tmp_path: Path, added: dict, end: str) -> None:
    path = tmp_path / "config"
    path.write_text(yaml.dump(other("prod")) + end)
    kubeconfig.add_entries(path, added)
    assert [entry["name"] for entry in yaml.safe_load(path.read_text())["contexts"]] == ["prod", "minik8s-a"]


def test_kubeconfig_with_a_second_document_is_read_but_not_edited(tmp_path: Path, added: dict) -> None:
    path, text = tmp_path / "config", yaml.dump_all([other("prod"), other("test")])
    path.write_text(text)
    assert kubeconfig.read_file(path) == other("prod")
    with pytest.raises(KubeconfigError, match="several YAML documents"):
        kubeconfig.add_entries(path, added)
    assert path.read_text() == text


def test_read_only_file_is_not_replaced(tmp_path, monkeypatch):
    file = tmp_path / "config"
    file.write_text("current-context: a")
    monkeypatch.setattr("os.access", lambda *_: False)  # Root may write a file of any mode.
    with pytest.raises(kubeconfig.KubeconfigError, match="read-only"):
        kubeconfig.edit_file(file, lambda _: {"current-context": "b"})
    assert file.read_text() == "current-context: a"


@pytest.mark.long
@pytest.mark.parametrize("seed", seeds(3))
def test_kubectl_sees_the_same_other_entries_after_adding_and_removing(tmp_path: Path, added: dict, seed: int) -> None:
    path = tmp_path / "config"
    path.write_bytes(generate_kubeconfig(seed))
    before = entries_seen_by_kubectl(path)
    kubeconfig.add_entries(path, added)
    assert entries_seen_by_kubectl(path, without="minik8s-a") == before
    kubeconfig.remove_entries(path, "minik8s-a")
    assert entries_seen_by_kubectl(path) == before


@pytest.mark.parametrize(
    ("value", "message"), [(2**70 + 1, "would change a value in `extensions`"), ("\udc80", "is not valid YAML")]
)
def test_file_stays_if_its_new_text_does_not_read_back_the_same(tmp_path: Path, value: object, message: str) -> None:
    path = tmp_path / "config"
    path.write_text("current-context: a")
    with pytest.raises(KubeconfigError, match=message):
        kubeconfig.edit_file(path, lambda document: document | {"extensions": [value]})
    assert path.read_text() == "current-context: a"


@pytest.mark.long
@pytest.mark.skipif(os.getuid() != 0, reason="needs root")
@pytest.mark.parametrize("content", [other("a"), {}], ids=["written", "emptied"])
def test_null_device_is_neither_replaced_nor_deleted(tmp_path: Path, content: dict) -> None:
    device = tmp_path / "null"
    os.mknod(device, stat.S_IFCHR | 0o666, os.makedev(1, 3))
    kubeconfig.edit_file(device, lambda document: content)
    assert device.is_char_device()


def test_pipe_is_refused_and_stays(tmp_path: Path, added: dict) -> None:
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(KubeconfigError, match="not a regular file"):
        kubeconfig.edit_file(tmp_path / "pipe", lambda document: added)
    assert (tmp_path / "pipe").is_fifo()


@pytest.mark.parametrize("entry", ["{name: [a]}", "{name: a, context: 1}", "{name: a, context: {user: [a]}}"])
def test_file_with_a_malformed_entry_is_refused(tmp_path, entry):
    (tmp_path / "config").write_text(f"contexts: [{entry}]")
    with pytest.raises(KubeconfigError, match="is not a kubeconfig"):
        read_file(tmp_path / "config")


@pytest.mark.parametrize(
    "text",
    [
        "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n",
        "replicas: 3\n",
        "apiVersion: v2\nname: shop\nversion: 1.0.0\n",
        "replicas: 3\nusers: [{name: ann}]\n",
    ],
)
def test_yaml_file_of_another_kind_gets_no_credentials(tmp_path: Path, added: dict, text: str) -> None:
    file = tmp_path / "mine.yaml"
    file.write_text(text)
    with pytest.raises(kubeconfig.KubeconfigError, match="is not a kubeconfig"):
        kubeconfig.add_entries(file, added)
    kubeconfig.remove_entries(file, "minik8s-a")
    assert file.read_text() == text


@pytest.mark.parametrize("text", ["preferences: {}\n", "mine: 1\ncontexts: [{name: a, context: {cluster: a}}]\n"])
def test_kubeconfig_needs_no_kind(tmp_path: Path, added: dict, text: str) -> None:
    file = tmp_path / "config"
    file.write_text(text)
    kubeconfig.add_entries(file, added)
    assert read_file(file)["current-context"] == "minik8s-a"


def test_removal_takes_a_current_context_that_has_no_entries(tmp_path: Path) -> None:
    file = tmp_path / "config"
    file.write_text(yaml.safe_dump(other("production") | {"current-context": "minik8s-a"}))
    kubeconfig.remove_entries(file, "minik8s-a")
    assert not read_file(file).get("current-context")


@pytest.mark.parametrize("text", ["", "# mine\ncontexts: [{name: production}]\n"])
def test_removal_leaves_a_file_without_those_entries_as_it_is(tmp_path: Path, text: str) -> None:
    file = tmp_path / "config"
    file.write_text(text)
    kubeconfig.remove_entries(file, "minik8s-default")
    assert file.read_text() == text
