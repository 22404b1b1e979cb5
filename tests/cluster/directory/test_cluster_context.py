"""No context changes its cluster, whatever clusters with its name come and go in the files of KUBECONFIG."""

import json
import os
import random
import shutil
from pathlib import Path

import pytest

from minik8s.api.documents import Document
from minik8s.client.blocking import clientconfig, kubeconfig
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.requested_settings import RequestedSettings, resolve_settings
from minik8s.cluster.launch import ClusterLauncher
from minik8s.cluster.teardown import ClusterTeardown
from minik8s.tools.kind import clusters

NAME = "kind-ci"
FOREIGN = "Zm9yZWlnbg=="  # the CA of the user's cluster


class Notes(list[str]):
    print_line = list.append


class User:
    """Has the files `a` and `b` in KUBECONFIG, and clusters of `kind` with one name in several data directories."""

    def __init__(self, home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.home = home
        self.notes = Notes()
        self._monkeypatch = monkeypatch
        monkeypatch.chdir(home)
        monkeypatch.setenv("HOME", str(home))
        monkeypatch.setenv("KUBECONFIG", f"{home}/a:{home}/b")

    def create(self, file: str = "a", place: str = "data") -> str:
        """Returns the CA of the new cluster."""
        self._select(place)
        settings = RequestedSettings(name=NAME, kind_name="ci", kubeconfig=str(self.home / file))
        resolve_settings(clusters.cluster_directory("ci"), settings)
        self.export(file, place)
        return clusters.admin_kubeconfig("ci")["clusters"][0]["cluster"]["certificate-authority-data"]

    def export(self, file: str = "a", place: str = "data") -> None:
        self._select(place)
        clusters.export_context("ci", self.home / file, self.notes)

    def stop(self, place: str = "data", *, delete: bool = False) -> None:
        self._select(place)
        directory = clusters.cluster_directory("ci")
        ClusterTeardown(load_cluster(directory), directory).run(delete=delete)

    def delete(self, file: str = "a", place: str = "data") -> None:
        self._select(place)
        clusters.delete_cluster("ci", self.home / file, self.notes)

    def up(self, place: str = "data") -> str | None:
        """Adds the context of the ordinary cluster `x`, as its start does. Returns its CA."""
        directory = self.home / place / "x"
        cluster = resolve_settings(directory, RequestedSettings(name="x"))
        ClusterLauncher(cluster, directory, self.notes)._add_context(ClusterCertificates(cluster, directory / "pki"))
        return cluster_of()

    def down(self, place: str = "data", *, delete: bool = False) -> None:
        directory = self.home / place / "x"
        ClusterTeardown(load_cluster(directory), directory).run(delete=delete)

    def _select(self, place: str) -> None:
        self._monkeypatch.setenv("XDG_DATA_HOME", str(self.home / place))


@pytest.fixture
def user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> User:
    return User(tmp_path, monkeypatch)


def write(file: str, *contexts: str, has_cluster: bool = True, current: str = "", name: str = NAME) -> Document:
    """Writes contexts for the user's cluster. Each has a namespace of its own, by which the tests recognize it."""
    entries = [context_entry(context, namespace=f"{file}-{context}", cluster=name) for context in contexts]
    document = {"apiVersion": "v1", "kind": "Config", "clusters": [], "users": [], "contexts": entries}
    if has_cluster:
        document["clusters"] = [
            {"name": name, "cluster": {"server": "https://x", "certificate-authority-data": FOREIGN}}
        ]
        document["users"] = [{"name": name, "user": {"token": "mine"}}]
    document["current-context"] = current
    Path(file).write_text(json.dumps(document))
    return document


def read(file: str) -> Document:
    return kubeconfig.read_file(Path(file))


def context_entry(name: str, *, namespace: str, cluster: str = NAME) -> Document:
    return {"name": name, "context": {"cluster": cluster, "user": cluster, "namespace": namespace}}


def add_context(file: str, name: str, cluster: str = NAME) -> None:
    entry = context_entry(name, namespace=name, cluster=cluster)
    kubeconfig.edit_file(Path(file), lambda document: document | {"contexts": [*document["contexts"], entry]})


def rename_context(file: str, old: str, new: str) -> None:
    document = read(file)
    for entry in document["contexts"]:
        entry["name"] = new if entry["name"] == old else entry["name"]
    if document["current-context"] == old:
        document["current-context"] = new
    Path(file).write_text(json.dumps(document))


def cluster_of(context: str = "", file: str = "") -> str | None:
    """Returns the CA of the cluster that kubectl would call; None if there is none."""
    merged = clientconfig.load_merged_config(file)
    settings = kubeconfig.find_entry(merged, "context", context or merged["current-context"])
    return kubeconfig.find_entry(merged, "cluster", settings.get("cluster")).get("certificate-authority-data")


@pytest.mark.parametrize("file", ["a", "b"])
def test_contexts_for_a_deleted_cluster_lead_nowhere(user: User, file: str) -> None:
    write("a", NAME)
    write("b", has_cluster=False)
    user.create()
    rename_context("a", NAME, "e2e")
    add_context(file, "derived")
    user.delete()
    assert [cluster_of(name) for name in ("", "e2e", "derived", NAME)] == [None, None, None, FOREIGN]
    user.create()
    assert [cluster_of(name) for name in ("e2e", "derived")] == [None, None]


def test_contexts_for_a_stopped_cluster_lead_to_it_again(user: User) -> None:
    write("a", NAME)
    own = user.create()
    user.export("suite")
    add_context("a", "derived")
    user.stop()
    assert [cluster_of("derived"), cluster_of(NAME), cluster_of(file="suite")] == [None, FOREIGN, own]
    user.export()
    assert cluster_of("derived") == own


@pytest.mark.parametrize("holder", ["a", "b"])
@pytest.mark.parametrize("current_in", ["a", "b"])
def test_contexts_of_both_files_keep_the_displaced_cluster(user: User, holder: str, current_in: str) -> None:
    def write_file(file: str) -> Document:
        contexts = [NAME] if file == holder else ["derived"]
        return write(file, *contexts, has_cluster=file == holder, current=NAME if file == current_in else "")

    before = {file: write_file(file) for file in "ab"}
    own = user.create()
    assert [cluster_of(name) for name in ("", "derived", f"{NAME}.displaced")] == [own, FOREIGN, FOREIGN]
    assert [note.split()[0] for note in user.notes] == [str(user.home / holder)]
    user.delete()
    assert {file: read(file) for file in "ab"} == before


@pytest.mark.parametrize("program", ["kind", "minik8s"])
def test_deletion_finds_each_file_that_has_got_the_context(user: User, program: str) -> None:
    before = {file: write(file, NAME, current=NAME) for file in ("a", "other")}
    user.create("suite")
    user.export("a")
    user.export("other")
    with Path(f"data/minik8s/{NAME}/run/kubeconfigs.jsonl").open("a") as record:
        record.write('\n{"files": [')  # A full disk has cut it off.
    user.delete("suite") if program == "kind" else user.stop(delete=True)
    assert {file: read(file) for file in before} == before


def test_displaced_context_that_the_user_has_renamed_back_is_kept(user: User) -> None:
    write("a", NAME)
    own = user.create()
    rename_context("a", NAME, "e2e")
    rename_context("a", f"{NAME}.displaced", NAME)
    user.export()
    assert [cluster_of(NAME), cluster_of(f"{NAME}.displaced")] == [own, FOREIGN]
    user.delete()
    assert cluster_of(NAME) == FOREIGN


def test_deletion_keeps_a_displaced_context_that_has_its_name_again(user: User) -> None:
    write("a", NAME)
    user.create()
    rename_context("a", NAME, "e2e")
    rename_context("a", f"{NAME}.displaced", NAME)
    user.delete()
    assert [cluster_of("e2e"), cluster_of(NAME)] == [None, FOREIGN]


def test_entries_come_back_after_the_user_has_deleted_ours(user: User) -> None:
    before = write("a", NAME, current=NAME)
    user.create()
    kubeconfig.remove_entries(Path("a"), NAME)
    user.delete()
    assert read("a") == before


def test_file_that_needs_no_change_keeps_its_text(user: User) -> None:
    Path("b").write_text("# my notes\nkind: Config\n")
    user.create()
    user.delete()
    assert Path("b").read_text() == "# my notes\nkind: Config\n"


def test_read_only_file_is_hidden_unless_its_contexts_would_change_their_cluster(user: User) -> None:
    before = write("b", NAME)
    Path("b").chmod(0o444)
    own = user.create()
    assert (cluster_of(NAME), read("b")) == (own, before)
    assert "It is hidden" in user.notes[0]
    user.delete()

    Path("b").unlink()
    prepared = write("b", "prepared", has_cluster=False)
    Path("b").chmod(0o444)
    own = user.create()
    assert cluster_of("prepared") == own
    user.delete()
    assert read("b") == prepared

    Path("b").unlink()
    write("b", NAME, "derived")
    Path("b").chmod(0o444)
    with pytest.raises(kubeconfig.KubeconfigError, match="b is read-only, and has contexts"):
        user.create()
    assert cluster_of("derived") == FOREIGN


def test_other_file_stays_as_it_is_if_ours_cannot_be_changed(user: User) -> None:
    Path("a").write_text("a: [")
    before = write("b", NAME, "derived")
    with pytest.raises(kubeconfig.KubeconfigError, match="not YAML"):
        user.create()
    assert read("b") == before


def test_kubeconfig_in_the_directory_of_the_cluster_is_deleted_with_it(user: User) -> None:
    user.create()
    user.export(f"data/minik8s/{NAME}/kubeconfig")
    user.delete()
    assert not Path(f"data/minik8s/{NAME}").exists()


@pytest.mark.parametrize(("file", "contexts"), [("a", ["minik8s-x", "derived"]), ("b", ["minik8s-x"])])
def test_cluster_of_up_takes_no_context_from_a_namesake(user: User, file: str, contexts: list[str]) -> None:
    write("a", has_cluster=False)
    write(file, *contexts, name="minik8s-x")
    user.up()
    add_context("a", "ours", "minik8s-x")
    assert cluster_of("ours") == cluster_of() != FOREIGN
    assert [cluster_of(name) for name in ("minik8s-x.displaced", *contexts[1:])] == [FOREIGN] * len(contexts)
    user.down()
    assert [cluster_of("ours"), *map(cluster_of, contexts)] == [None, *[FOREIGN] * len(contexts)]


@pytest.mark.parametrize("listed", ["a", "unrelated"])
def test_deletion_of_a_cluster_of_up_gives_back_names_whatever_kubeconfig_has(
    user: User, monkeypatch: pytest.MonkeyPatch, listed: str
) -> None:
    write("a", "unused", has_cluster=False)
    before = write("b", "minik8s-x", name="minik8s-x")
    user.up()
    monkeypatch.setenv("KUBECONFIG", listed)
    user.down(delete=True)
    assert (cluster_of("minik8s-x", "a"), read("b")) == (None, before)


@pytest.mark.parametrize("delete", [False, True])
def test_kubectl_does_not_turn_to_the_current_context_of_a_later_file(user: User, delete: bool) -> None:
    write("a", has_cluster=False)
    write("b", "production", current="production", name="production")
    user.up()
    user.down(delete=delete)
    assert (cluster_of(), cluster_of("production")) == (None, FOREIGN)
    assert user.up() not in (None, FOREIGN)


def test_down_leaves_a_context_of_a_later_file_that_the_user_has_chosen(user: User) -> None:
    write("a", has_cluster=False)
    write("b", "production", "staging", current="production", name="production")
    user.up()
    kubeconfig.edit_file(Path("a"), lambda document: document | {"current-context": "staging"})
    user.down()
    assert read("a")["current-context"] == "staging"


def test_cluster_of_up_takes_its_displaced_entries_back(user: User) -> None:
    write("a", has_cluster=False)
    user.up("first")
    add_context("a", "derived", "minik8s-x")
    user.up("second")
    kubeconfig.edit_file(Path("a"), lambda document: document | {"contexts": document["contexts"][-1:]})
    user.up("first")
    assert len({entry["cluster"]["certificate-authority-data"] for entry in read("a")["clusters"]}) == 2


def test_deletion_that_was_interrupted_between_two_files_can_be_repeated(user: User) -> None:
    write("a", NAME)
    write("b", has_cluster=False)
    user.create()
    add_context("b", "derived")
    edits = []
    real_replace = os.replace

    def replace_only_once(*paths: Path, **options: int) -> None:
        if edits:
            raise KeyboardInterrupt
        edits.append(real_replace(*paths, **options))

    with pytest.MonkeyPatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(os, "replace", replace_only_once)
        user.delete()
    user.delete()
    assert [cluster_of("derived"), cluster_of(NAME)] == [None, FOREIGN]


def test_cluster_of_up_replaces_a_namesake_that_no_context_needs(user: User) -> None:
    write("a", "minik8s-x", name="minik8s-x")
    user.up()
    assert [entry["name"] for entry in read("a")["clusters"]] == ["minik8s-x"]


def test_namesakes_of_up_keep_their_contexts_in_any_order(user: User) -> None:
    write("a", has_cluster=False)
    first = user.up("first")
    add_context("a", "derived", "minik8s-x")
    user.up("second")
    user.up("first")
    assert (cluster_of("derived"), len(read("a")["clusters"])) == (first, 2)
    user.up("second")
    user.down("first")
    assert (cluster_of("derived"), len(read("a")["clusters"])) == (None, 1)
    user.down("second")
    user.up("first")
    assert cluster_of("derived") == first


def test_stopped_cluster_leaves_the_context_to_one_that_was_restored_from_it(user: User) -> None:
    own = user.create()
    shutil.copytree("data", "restored")
    for file in Path(f"restored/minik8s/{NAME}/pki").glob("admin.*"):
        file.unlink()
    user.export(place="restored")
    user.stop()
    assert cluster_of() == own


def test_context_that_the_user_has_chosen_meanwhile_stays_current(user: User) -> None:
    write("a", NAME, "derived", current=NAME)
    user.create()
    kubeconfig.edit_file(Path("a"), lambda document: document | {"current-context": "derived"})
    user.delete()
    assert read("a")["current-context"] == "derived"


def test_stop_gives_back_names_in_the_files_that_kubeconfig_had(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    write("a", has_cluster=False)
    before = write("b", NAME)
    user.create()
    monkeypatch.delenv("KUBECONFIG")
    user.stop()
    assert read("b") == before


def test_start_renames_in_the_files_that_kubeconfig_had(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    write("a", NAME)
    write("b", "derived", has_cluster=False)
    own = user.create()
    add_context("b", "ours")
    user.stop()
    with monkeypatch.context() as other_shell:
        other_shell.setenv("KUBECONFIG", "a")
        user.export()
    assert [cluster_of("derived"), cluster_of("ours")] == [FOREIGN, own]
    user.delete()
    assert [cluster_of("derived"), cluster_of("ours")] == [FOREIGN, None]


def test_export_to_a_separate_file_leaves_the_recorded_ones_alone(user: User) -> None:
    before = write("a", NAME)
    user.create()
    user.stop()
    user.export("suite")
    assert read("a") == before


def test_deletion_in_another_folder_finds_relative_paths(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    before = write("b", NAME)
    monkeypatch.setenv("KUBECONFIG", "a:b")
    user.create()
    monkeypatch.chdir("data")
    user.delete()
    assert read("../b") == before


def test_deletion_finds_a_file_whose_path_led_through_a_removed_folder(user: User) -> None:
    before = write("other", NAME, current=NAME)
    Path("build").mkdir()
    user.create("build/../other")
    Path("build").rmdir()
    user.delete()
    assert read("other") == before


def test_deletion_finds_the_file_to_which_a_link_has_led(user: User) -> None:
    before = {file: write(file, NAME, current=NAME) for file in ("work", "private")}
    Path("a").symlink_to("work")
    user.create()
    Path("a").unlink()
    Path("a").symlink_to("private")
    user.delete()
    assert {file: read(file) for file in before} == before


def test_stop_keeps_the_empty_file_behind_a_link(user: User) -> None:
    Path("a").symlink_to("work")
    user.create()
    user.stop()
    assert Path("work").is_file()


def test_references_follow_the_first_file_that_has_the_name(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    user.create("suite")
    write("a", NAME)
    write("b", "derived", has_cluster=False)
    monkeypatch.setenv("KUBECONFIG", "a:suite:b")
    user.delete()
    assert cluster_of("derived") == FOREIGN


class Sequence:
    """Takes random steps, and knows for which cluster each context was made, by its namespace."""

    def __init__(self, user: User, seed: int) -> None:
        self.user = user
        self.random = random.Random(seed)
        self.living: dict[str, str] = {}  # the CA by the data directory
        self.made_for: dict[str, str | None] = {}
        self.steps: list[str] = []
        holders = self.random.choice(["a", "b", "ab"])
        for file in "ab":
            contexts = [name for name in (NAME, f"of-{file}") if self.random.random() < 0.7]
            write(file, *contexts, has_cluster=file in holders, current=self.random.choice(["", NAME]))
            self.made_for |= {f"{file}-{name}": FOREIGN for name in contexts}
        write("suite", has_cluster=False)

    def step(self) -> None:
        file = self.random.choice(["a", "a", "b", "suite"])
        place = self.random.choice(["data", "data", "second"])
        action = (
            self.random.choice(["export", "rename", "derive", "stop", "delete"]) if place in self.living else "create"
        )
        self.steps.append(f"{action} {file} {place}")
        new_name = f"context-{len(self.steps)}"
        names = [entry["name"] for entry in read(file).get("contexts") or []]
        if action == "create":
            self.living[place] = self.user.create(file, place)
        elif action == "export":
            self.user.export(file, place)
        elif action == "stop":
            self.user.stop(place)
        elif action == "delete":
            self.user.delete(file, place)
            del self.living[place]
        elif action == "rename" and names:
            rename_context(file, self.random.choice(names), new_name if NAME in names else NAME)
        elif action == "derive" and kubeconfig.find_entry(self._view(file), "cluster", NAME) and names:
            add_context(file, new_name)
        if action in ("create", "export"):
            assert cluster_of(NAME, str(self.user.home / file)) == self.living[place], self.steps
        self._check()

    def finish(self) -> None:
        for place in self.living:
            self.user.delete("a", place)
        self._check()
        for file in ("a", "b", "suite"):
            for entry in read(file).get("clusters") or []:
                assert (entry["name"], entry["cluster"]["certificate-authority-data"]) == (NAME, FOREIGN), self.steps

    def _view(self, file: str) -> Document:
        return clientconfig.load_merged_config() if file in "ab" else read(file)

    def _check(self) -> None:
        seen = set()
        for file in filter(os.path.exists, ("a", "b", "suite")):
            document = read(file)
            view = self._view(file)
            for entry in document.get("contexts") or []:
                context = entry["context"]
                cluster = kubeconfig.find_entry(view, "cluster", context["cluster"]).get("certificate-authority-data")
                is_new = not context.get("namespace")
                key = context.setdefault("namespace", f"{file}-{len(self.steps)}-{entry['name']}")
                made_for = self.made_for.setdefault(key, cluster)
                assert cluster == made_for or (cluster is None and made_for != FOREIGN), (entry, self.steps)
                assert context["user"] == context["cluster"]
                seen.add(key)
                if is_new:
                    Path(file).write_text(json.dumps(document))
        lost = {key for key, cluster in self.made_for.items() if cluster == FOREIGN} - seen
        assert not lost, self.steps


@pytest.mark.parametrize("seeds", [range(1), pytest.param(range(1, 100), marks=pytest.mark.long)], ids=["few", "many"])
def test_no_sequence_of_commands_changes_the_cluster_of_a_context(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seeds: range
) -> None:
    for seed in seeds:
        home = tmp_path / str(seed)
        home.mkdir()
        sequence = Sequence(User(home, monkeypatch), seed)
        for _ in range(12):
            sequence.step()
        sequence.finish()
        shutil.rmtree(home)


def test_only_a_displaced_context_is_reported(user: User) -> None:
    write("b", NAME)
    user.create()
    user.export()
    (note,) = user.notes
    assert note.startswith(f"{user.home}/b had") and f"called {NAME}.displaced" in note


def test_deletion_says_that_it_has_left_an_unreadable_file_alone(user: User) -> None:
    user.create()
    Path("a").write_text("{")
    with pytest.raises(kubeconfig.KubeconfigError, match="is deleted, but its context was not removed"):
        user.delete()
    assert "cannot be read as a kubeconfig" in user.notes[0] and Path("a").read_text() == "{"


def test_stop_leaves_the_entries_in_a_separate_file(user: User) -> None:
    authority = user.create()
    user.export("separate")
    user.stop()
    assert (cluster_of(NAME), cluster_of(NAME, "separate")) == (None, authority)
