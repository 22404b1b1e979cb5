"""Data survives a damaged store, a copied directory, and a full disk."""

import json
import os
import re
import shlex
import shutil
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from minik8s.kit.linux import kernel
from tests.chaos.commands.home import changes, contents
from tests.e2e.harness import MINIK8S, ROOT, Cluster, run
from tests.helpers.factories import pod_document
from tests.helpers.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

_DATABASE = """
import os, signal, sqlite3
database = sqlite3.connect(os.environ["DATA"] + "/shop.db", isolation_level=None)
database.execute("create table if not exists orders (day)")
database.execute("insert into orders values (?)", [os.environ["DAY"]])
print(*(day for day, in database.execute("select day from orders")), flush=True)
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
signal.pause()
"""
# At every instant, the two counters differ by at most 1. A large file lies between them in the backup.
_COUNTERS = """
import os, pathlib, select, signal
os.chdir("/mnt/data")
if os.path.exists("z"):
    print("difference", os.path.getsize("a") - os.path.getsize("z"), flush=True)
    signal.pause()
pathlib.Path("large").write_bytes(os.urandom(20 << 20))
with open("a", "wb", 0) as first, open("z", "wb", 0) as last:
    print("counting", flush=True)
    while first.write(b".") and last.write(b"."):
        select.select([], [], [], 0.001)
"""


@pytest.fixture
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    data_directory = tmp_path_factory.mktemp("drill")
    yield Cluster(data_directory, "shop")
    for record in data_directory.glob("*/cluster.json"):
        Cluster(data_directory, record.parent.name).minik8s("down", "--delete", check=False)
    if os.path.ismount(data_directory):
        kernel.unmount(data_directory)


def write_row(shop: Cluster, day: str, claim: str) -> None:
    """Runs the pod `day`, which adds its name to the database at each start, and prints all rows."""
    start_pod(shop, day, claim, _DATABASE)
    wait_for_log(shop, day, day)


def start_pod(shop: Cluster, name: str, claim: str, program: str) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    pvc = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": claim}, "spec": spec}
    pod = pod_document(name) | {"apiVersion": "v1", "kind": "Pod"}
    pod["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]
    pod["spec"]["containers"][0] |= {
        "command": ["python3", "-c", program],
        "env": [{"name": "DATA", "value": "/mnt/data"}, {"name": "DAY", "value": name}],
        "volumeMounts": [{"name": "data", "mountPath": "/mnt/data"}],
    }
    shop.kubectl("apply", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": [pvc, pod]}))


def wait_for_log(shop: Cluster, pod: str, text: str) -> None:
    def has_text() -> bool:
        logs = shop.kubectl_run("logs", pod, check=False)
        return logs.returncode == 0 and text in logs.stdout  # An error names the pod, too.

    wait_until(has_text, lambda: shop.kubectl("describe", "pods"))


def test_store_only_restore_of_an_old_backup_keeps_newer_data_in_volumes(shop: Cluster, tmp_path: Path) -> None:
    file = str(tmp_path / "yesterday.backup")
    shop.up("--engine=process", "--stores=3", "--apiservers=1", "--nodes=1")
    write_row(shop, "yesterday", "data")
    shop.minik8s("backup", file)
    write_row(shop, "today", "data")
    write_row(shop, "newer", "reports")
    shop.down()
    for log in shop.directory.glob("store-*/wal/*.wal"):
        data = bytearray(log.read_bytes())
        data[5000] ^= 1
        log.write_bytes(data)
    assert "--store-only" in shop.up(check=False).stdout

    (line,) = re.findall(r"^minik8s (restore .*--store-only)$", (ROOT / "docs/backup.md").read_text(), re.MULTILINE)
    said = shop.minik8s(*shlex.split(line.replace("yesterday.backup", file)), "--wait=240").stdout
    wait_for_log(shop, "yesterday", "yesterday today yesterday")
    (newer,) = re.findall(r"kept the volume of the PVC default/reports, .* in (\S+)", said)
    with closing(sqlite3.connect(f"{newer}/shop.db")) as database:
        assert database.execute("select day from orders").fetchall() == [("newer",)]
    assert len(list(shop.directory.glob("store-*.replaced/wal"))) == 3
    assert "deleted the volume of the PVC default/data" in shop.minik8s("down", "--delete", check=False).stdout


def test_backup_without_flags_restores_a_volume_as_it_was_at_one_instant(shop: Cluster, tmp_path: Path) -> None:
    file = str(tmp_path / "shop.backup")
    shop.up("--engine=process", "--stores=1", "--apiservers=1", "--nodes=1")
    start_pod(shop, "counter", "data", _COUNTERS)
    wait_for_log(shop, "counter", "counting")
    shop.minik8s("backup", file)
    shop.down("--delete")
    shop.minik8s("restore", file, f"--kubeconfig={shop.kubeconfig}", "--wait=240")
    assert list(shop.directory.glob("volumes/pvc-*/z"))
    wait_for_log(shop, "counter", "difference")
    assert shop.kubectl("logs", "counter").split() in (["difference", "0"], ["difference", "1"])


def test_copy_of_a_directory_writes_nothing_to_the_original(shop: Cluster) -> None:
    shop.up("--engine=process", "--stores=1", "--apiservers=1", "--nodes=1")
    write_row(shop, "today", "data")
    shop.down()
    copy = Cluster(shop.data_directory, "copy")
    subprocess.run(["cp", "-a", shop.directory, copy.directory], check=True)
    before = contents(shop.directory)
    shop.minik8s("up", "--name=copy", f"--kubeconfig={copy.kubeconfig}", "--wait=240")  # It holds their network.
    wait_for_log(copy, "today", "today today")
    copy.kubectl("delete", "pod,pvc", "--all")
    copy.down("--delete")
    assert changes(before, contents(shop.directory)) == []


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_fork_keeps_its_data_until_the_disk_has_room_for_it(shop: Cluster) -> None:
    kernel.mount("none", shop.data_directory, "tmpfs", data="size=100m")
    fork, filler = Cluster(shop.data_directory, "fork"), shop.data_directory / "filler"
    shop.up("--engine=fake", "--stores=1", "--apiservers=1", "--nodes=0")
    shop.minik8s("snapshot save base")
    try:
        shop.down()
        fork.minik8s("snapshot fork base", f"--kubeconfig={fork.kubeconfig}")
        for number in range(5):
            rows = {"metadata": {"name": f"rows-{number}"}, "data": {"rows": os.urandom(450_000).hex()}}
            fork.kubectl("create", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "ConfigMap"} | rows))
        for room_bytes in (100_000, 1_500_000):  # The second looks like enough, until the fork has tried.
            filler.write_bytes(bytes(shutil.disk_usage(filler.parent).free - room_bytes))
            refused = fork.minik8s("down", check=False)
            filler.unlink()
            assert "still only in memory" in refused.stdout
        fork.down()
        shop.minik8s("up", "--name=fork", "--wait=240")  # It holds their network.
        assert fork.get("configmap", "rows-4")["data"] == rows["data"]
    finally:
        run([MINIK8S, "snapshot", "delete", "base", "--data-dir", str(filler.parent)], environment=shop.environment)
