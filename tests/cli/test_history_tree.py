"""`minik8s history --tree` without an audit log, during a rollout in which the leader of the store is killed."""

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from minik8s.cli.history_tree import format_tree_json, format_tree_row
from minik8s.cluster.clients.revisions import read_object_versions
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.tools.timeline.document import ObjectIdentity, TimelineObjectChange
from minik8s.tools.timeline.object_tree import TreeWrite
from minik8s.tools.timeline.object_versions import VersionWithPredecessor
from tests.helpers.waiting import wait_until

MINIK8S = str(Path(sys.executable).with_name("minik8s"))
MEMBER_KEY = re.compile(r"(deployments|replicasets|pods|endpointslices|services/endpoints)/default/web\b")


class Rollout(NamedTuple):
    rows: list[list[str]]
    followed: Path
    stored_revisions: list[int]
    writes: list[dict]


def cells(table: str) -> list[list[str]]:
    return [re.split(r" {2,}", line) for line in table.splitlines()[1:]]


@pytest.fixture(scope="module")
def rollout(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rollout]:
    folder = tmp_path_factory.mktemp("tree")
    place = [f"--data-dir={folder}", "--name=tree"]
    kubeconfig = f"--kubeconfig={folder / 'kubeconfig'}"

    def run(*words: str) -> str:
        return subprocess.run([MINIK8S, *words], check=True, stdout=subprocess.PIPE, text=True, timeout=120).stdout

    history = ["history", "deployment/web", "--tree", *place]
    run("up", "--engine=fake", "--nodes=1", "--apiservers=1", kubeconfig, *place)
    followed = folder / "followed"
    with followed.open("w") as output, subprocess.Popen([MINIK8S, *history, "--follow"], stdout=output) as follower:
        try:
            wait_until(followed.read_text, "the header")
            run("kubectl", kubeconfig, "create", "service", "clusterip", "web", "--tcp=80")
            run("kubectl", kubeconfig, "create", "deployment", "other", "--image=web:1")
            run("kubectl", kubeconfig, "create", "deployment", "web", "--image=web:1", "--replicas=2")
            run("kubectl", kubeconfig, "set", "image", "deployment/web", "*=web:2")
            for member in ("leader", "store-0"):  # The second is the one that the follower asks first.
                run("fault", "kill", member, *place)
            run("kubectl", kubeconfig, "rollout", "status", "deployment/web")
            run("kubectl", kubeconfig, "delete", "deployment/web", "--cascade=foreground")
            cluster = load_cluster(folder / "tree")
            assert cluster
            identity = ClusterCertificates(cluster, folder / "tree" / "pki").store_client_identity()

            def read_both() -> Rollout | None:
                rows = cells(run(*history))
                versions = read_object_versions(cluster.store_urls, identity).versions
                stored = [version.revision for version in versions if MEMBER_KEY.match(version.key)]
                if stored[-1] != int(rows[-1][0]):
                    return None
                return Rollout(rows, followed, stored, list(map(json.loads, run(*history, "-o", "json").splitlines())))

            yield wait_until(read_both, "the last write in the tree")
        finally:
            follower.terminate()
            run("down", "--delete", *place)


@pytest.mark.long
def test_tree_has_exactly_the_revisions_of_its_keys_in_their_order(rollout: Rollout) -> None:
    assert [int(row[0]) for row in rollout.rows] == rollout.stored_revisions


@pytest.mark.long
def test_json_has_a_line_for_each_row_with_its_cause_and_its_fields(rollout: Rollout) -> None:
    in_table = [(row[0], row[3]) for row in rollout.rows]
    assert [(str(write["revision"]), str(write["because"] or "-")) for write in rollout.writes][
        : len(in_table)
    ] == in_table
    image = {"path": "spec.template.spec.containers[web].image", "value": "web:2", "is_removed": False}
    (update,) = (write for write in rollout.writes if image in write["changed"])
    assert (update["user"], update["object"]["kind"], update["event"]) == ("kubernetes-admin", "Deployment", "changed")


@pytest.mark.long
def test_followed_tree_has_each_write_once(rollout: Rollout) -> None:
    def followed_revisions() -> list[int]:
        return sorted(int(row[0]) for row in cells(rollout.followed.read_text()))[: len(rollout.stored_revisions)]

    wait_until(lambda: followed_revisions() == rollout.stored_revisions, lambda: str(followed_revisions()))


@pytest.mark.long
def test_tree_names_each_component_and_leads_from_a_pod_to_the_user(rollout: Rollout) -> None:
    authors = {row[2] for row in rollout.rows}
    assert {"controllers/replicaset", "controllers/endpointslice", "scheduler", "kubelet node-0"} <= authors
    assert any(row[5].startswith("binding: spec.nodeName=node-0") for row in rollout.rows)
    by_revision = {row[0]: row for row in rollout.rows}
    pod = next(row for row in rollout.rows if row[4].startswith("pod/"))
    apply = by_revision[by_revision[pod[3]][3]]
    assert apply[2:] == ["kubernetes-admin (kubectl)", "-", "deployment/web", "created"]


@pytest.mark.parametrize("format_write", [format_tree_row, format_tree_json])
@pytest.mark.parametrize(("kind", "is_shown"), [("ConfigMap", True), ("Secret", False)])
def test_changed_key_of_a_secret_is_named_without_its_value(format_write, kind: str, is_shown: bool) -> None:
    identity = ObjectIdentity(id=0, kind=kind, api_version="v1", resource=f"{kind.lower()}s", name="db")
    change = TimelineObjectChange(at_ms=0, revision=2, object=0, type="update")
    before, after = ({"kind": kind, "data": {"password": value}} for value in ("b2xk", "bmV3"))
    line = format_write(TreeWrite(VersionWithPredecessor(change, identity, None, before, after), 0, 0))
    assert "data.password" in line
    assert ("bmV3" in line) == is_shown
