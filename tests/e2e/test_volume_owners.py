"""The owners of files in volumes, for a user of the default engine who gets subordinate IDs after a while."""

import json
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.harness import NOBODY, find_kubectl, granting_ids
from tests.e2e.rootless_cluster import Rootless
from tests.helpers.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
    pytest.mark.skipif(not shutil.which("newuidmap"), reason="needs newuidmap (Debian: uidmap)"),
    pytest.mark.skipif(not find_kubectl(), reason="needs kubectl"),
]

USER = {"runAsUser": 1001, "runAsGroup": 1002}
WRITE = "umask 077; mkdir -p /v/db; echo row >>/v/db/f; cat /v/db/f; stat -c %u:%g /v/db/f"


class Account(Rootless):
    def grant_ids(self) -> None:
        self._line = [*granting_ids(self.data_directory.parent), *self._line]

    def create(self, kind: str, name: str, **fields: object) -> None:
        document = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}
        self.kubectl("create", "-f", "-", stdin=json.dumps(document))

    def claim(self, name: str, source: dict | None = None) -> dict:
        """Creates a claim of the default class, or for a new PersistentVolume with this source."""
        size = {"storage": "1Gi"}
        spec = {"accessModes": ["ReadWriteOnce"]} | ({"storageClassName": name} if source else {})
        if source:
            terms = [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]
            affinity = {"required": {"nodeSelectorTerms": terms}}
            self.create("PersistentVolume", name, spec=spec | source | {"capacity": size, "nodeAffinity": affinity})
        self.create("PersistentVolumeClaim", name, spec=spec | {"resources": {"requests": size}})
        return {"persistentVolumeClaim": {"claimName": name}}

    def output(self, name: str, script: str, volume: dict, security: dict, **mount: str) -> list[str]:
        """Runs a script in a pod that has the volume at /v, and returns the words that it prints."""
        mounts = [{"name": "v", "mountPath": "/v", **mount}]
        container = {"name": "c", "image": "any", "command": ["sh", "-c", script], "volumeMounts": mounts}
        spec = {"restartPolicy": "Never", "securityContext": security, "containers": [container]}
        self.create("Pod", name, spec=spec | {"volumes": [{"name": "v", **volume}]})
        wait_until(lambda: self.get("pod", name)["status"]["phase"] in ("Succeeded", "Failed"), f"the end of {name}")
        return self.kubectl("logs", name).split()


@pytest.fixture(scope="module")
def account() -> Iterator[Account]:
    """A cluster with subordinate IDs. The claims `early` and `mounted` were filled while it had none."""
    directory = Path(tempfile.mkdtemp(prefix="m8s-"))
    cluster = Account(directory, has_ids=False)
    (directory / "own").mkdir()
    os.chown(directory / "own", NOBODY, NOBODY)
    try:
        cluster.up("--stores=1", "--apiservers=1", "--nodes=1", f"--mount={directory}/own:/own")
        for name, source in (("early", None), ("mounted", {"local": {"path": "/own"}})):
            assert cluster.output(name, WRITE, cluster.claim(name, source), USER) == ["row", "1001:1002"]
        cluster.down()
        cluster.grant_ids()
        cluster.up()
        yield cluster
    finally:
        cluster.down("--delete")
        shutil.rmtree(directory, ignore_errors=True)


def test_pod_keeps_the_private_files_that_it_wrote_without_subordinate_ids(account: Account) -> None:
    volume = {"persistentVolumeClaim": {"claimName": "early"}}
    assert account.output("later", WRITE, volume, USER) == ["row", "row", "1001:1002"]


def test_mounted_directory_of_the_user_keeps_its_owners(account: Account) -> None:
    volume = {"persistentVolumeClaim": {"claimName": "mounted"}}
    assert account.output("visitor", "stat -c %u:%g /v /v/db", volume, USER | {"fsGroup": 77}) == ["0:0", "0:0"]


def test_files_that_root_of_a_pod_writes_with_subordinate_ids_stay_its_own(account: Account) -> None:
    volume = account.claim("new")
    assert account.output("root", WRITE, volume, {}) == ["row", "0:0"]
    assert account.output("other", "stat -c %u:%g /v/db", volume, USER) == ["0:0"]


def test_fs_group_may_read_a_private_secret(account: Account) -> None:
    account.create("Secret", "key", stringData={"k": "sesame\n"})
    volume = {"secret": {"secretName": "key", "defaultMode": 0o400}}
    seen = account.output("reader", "cat /v/k; stat -Lc %u:%g:%a /v/k", volume, USER | {"fsGroup": 77})
    assert seen == ["sesame", "0:77:440"]


def test_new_files_in_a_sub_path_of_an_empty_dir_get_the_fs_group(account: Account) -> None:
    seen = account.output("scratch", WRITE, {"emptyDir": {}}, USER | {"fsGroup": 77}, subPath="a/b")
    assert seen == ["row", "1001:77"]


def test_local_volume_of_the_node_gets_the_fs_group(account: Account) -> None:
    assert account.output("prepare", WRITE, {"hostPath": {"path": "/srv/m8s-disk"}}, {}) == ["row", "0:0"]
    volume = account.claim("disk", {"local": {"path": "/srv/m8s-disk"}})
    seen = account.output("member", "cat /v/db/f; stat -c %g:%a /v/db/f", volume, USER | {"fsGroup": 77})
    assert seen == ["row", "77:660"]
