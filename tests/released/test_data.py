"""Each release makes a cluster and backs it up. The present code opens the cluster, its store and the backups whole.

The releases run from the repository's history, with today's dependencies.
"""

import asyncio
import json
import os
import re
import shutil
import sys
import sysconfig
import tomllib
import venv
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.processes.supervisor_state import own_release
from minik8s.kit.process.python_command import PYTHON
from minik8s.node.runtime.images.store import ImageStore
from minik8s.store.backups import backup
from tests.e2e.harness import Cluster, run
from tests.helpers.namespaces import needs_user_namespaces
from tests.helpers.thorough import IS_THOROUGH
from tests.helpers.waiting import wait_until
from tests.released.releases import RELEASES, Release

pytestmark = pytest.mark.long

_OLD_MODEL = "NodeAllocatableResourceMapping"
# So few entries make each member write snapshots, and drop a part of its log.
FLAGS = ("--engine=fake", "--stores=3", "--apiservers=1", "--nodes=1", "--extra-config=store.snapshot-count=100")
OBJECTS = [
    {"apiVersion": "v1", "kind": kind, "metadata": {"name": f"kept-{number}", "labels": {"kept": "yes"}}, "data": data}
    for number in range(60)
    for kind, data in (("ConfigMap", {"text": f"é {number}"}), ("Secret", {"token": "c2VjcmV0"}))
]


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    made = Cluster(tmp_path_factory.mktemp("old"))
    yield made
    made.minik8s("down", "--delete", check=False)


def unpack_source(release: Release, folder: Path) -> None:
    """Writes a release into `folder`, so that Python finds it in `src`."""
    release.unpack(folder, "src", "pyproject.toml")
    # Releases up to 0.3.0 import a model that lightkube-models has renamed. No object of these tests has that field.
    for file in folder.glob("src/minik8s/control/apiserver/bodies/*.py"):
        if f"DeviceCapacity, {_OLD_MODEL}\n" in (text := file.read_text()):
            file.write_text(text.replace(f", {_OLD_MODEL}\n", f", NodeAllocatableMapping as {_OLD_MODEL}\n"))
    metadata = folder / "src" / f"minik8s-{release.version}.dist-info"  # Otherwise it reports the installed version.
    metadata.mkdir(exist_ok=True)
    shutil.copy(Path(__file__).with_name("missing_calls.py"), folder / "src/sitecustomize.py")
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: minik8s\nVersion: {release.version}\n")


def released_command(release: Release, folder: Path, environment: dict[str, str]) -> Callable[..., object]:
    """Returns a function that runs the `minik8s` of a release."""
    unpack_source(release, folder)
    module, function = tomllib.loads((folder / "pyproject.toml").read_text())["project"]["scripts"]["minik8s"].split(
        ":"
    )
    line = [sys.executable, "-c", f"from {module} import {function}; {function}()"]
    return lambda *words: run([*line, *map(str, words)], environment=environment | {"PYTHONPATH": str(folder / "src")})


def kept_objects(cluster: Cluster) -> list[dict]:
    return cluster.get("configmaps,secrets", "--selector=kept")["items"]


@needs_user_namespaces
def test_cluster_that_has_run_on_loopback_gets_networks_and_keeps_its_services(
    cluster: Cluster, tmp_path: Path
) -> None:
    (release,) = (release for release in RELEASES if release.version == "0.11.0")
    old = released_command(release, tmp_path, cluster.environment)
    selection = ("--name", cluster.name, "--data-dir", cluster.data_directory)
    old("up", *selection, "--kubeconfig", cluster.kubeconfig, "--stores=1", "--apiservers=1", "--nodes=1")
    quick = '--overrides={"spec": {"terminationGracePeriodSeconds": 1}}'
    cluster.kubectl("run", "web", "--image=any", "--port=80", "--expose", quick, "--", "python3", "-mhttp.server", "80")
    cluster.kubectl("wait", "pod/web", "--for=condition=Ready", "--timeout=120s")
    service, node = cluster.get("service", "web"), cluster.get("node", "node-0")
    record, processes = (cluster.directory / "cluster.json").read_bytes(), cluster.processes()

    assert re.search("too old.*minik8s down.*minik8s up", cluster.minik8s("upgrade", check=False).stdout)
    assert ((cluster.directory / "cluster.json").read_bytes(), cluster.processes()) == (record, processes)

    cluster.down()
    cluster.up()
    assert cluster.get("service", "web") == service
    wait_until(lambda: cluster.get("pod", "web")["status"].get("podIP", "").startswith("10."), "the pod's new address")
    assert [host["ip"][:3] for host in cluster.get("pod", "web")["status"]["hostIPs"]] == ["10."]
    converted = cluster.get("node", "node-0")
    assert (converted["metadata"]["uid"], converted["spec"]["podCIDR"][:3]) == (node["metadata"]["uid"], "10.")
    for url in ("http://web/", "https://kubernetes.default/version"):
        ask = ("exec", "web", "--", "curl", "-skfm5", "--noproxy", "*", url)
        wait_until(lambda ask=ask: cluster.kubectl_run(*ask, check=False).returncode == 0, url)
    assert "127.0.0.1" not in cluster.kubectl("get", "endpointslices", "--all-namespaces")


@pytest.fixture
def kept_by_another_environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A test cluster that the last release has left running, from a virtual environment of its own."""
    home = tmp_path_factory.mktemp("other")
    kept = Cluster(home / "minik8s")
    unpack_source([release for release in RELEASES if release.version != own_release()][-1], home)
    venv.create(home / "venv", symlinks=True)
    (packages,) = home.glob("venv/lib/*/site-packages")
    (packages / "paths.pth").write_text(f"{home / 'src'}\n{sysconfig.get_path('purelib')}\n")
    program = f"import minik8s.testing as t; t.Cluster(engine='fake', stores=1, nodes=1).keep({kept.name!r})"
    try:
        environment = kept.environment | {"XDG_DATA_HOME": str(home), "PYTHONPATH": ""}
        run([str(home / "venv/bin/python"), "-c", program], environment=environment)
        yield kept
    finally:
        kept.minik8s("down", "--delete", check=False)


def test_cluster_of_another_environment_and_release_is_not_changed(kept_by_another_environment: Cluster) -> None:
    cluster = kept_by_another_environment
    record, processes = (cluster.directory / "cluster.json").read_bytes(), cluster.processes()
    for change in (("fault kill", "scheduler"), ("store member add",)):
        refusal = cluster.minik8s(*change, check=False).stdout
        assert re.search("too old.*minik8s down", refusal), refusal
    assert ((cluster.directory / "cluster.json").read_bytes(), cluster.processes()) == (record, processes)


@pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH")
@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_cluster_and_backups_of_a_release_open_whole(release: Release, cluster: Cluster, tmp_path: Path) -> None:
    old = released_command(release, tmp_path, cluster.environment)
    selection = ("--name", cluster.name, "--data-dir", cluster.data_directory)
    old("up", *selection, "--kubeconfig", cluster.kubeconfig, *FLAGS)
    cluster.kubectl("create", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": OBJECTS}))
    written, record = kept_objects(cluster), load_cluster(cluster.directory)
    assert len(written) == len(OBJECTS)
    client = ClusterCertificates(record, cluster.directory / "pki").store_client_identity()
    access = ("--endpoints", record.store_urls[0], "--cacert", client.ca_file, "--cert", client.cert_file)
    old("store", "snapshot", "save", tmp_path / "store.backup", *access, "--key", client.key_file)
    if release != RELEASES[0]:
        old("backup", tmp_path / "cluster.backup", *selection)
    old("down", *selection)
    assert any(cluster.directory.glob("**/snap/*.snap"))

    cluster.up()
    assert kept_objects(cluster) == written
    cluster.kubectl("create", "configmap", "new")
    if release != RELEASES[0]:  # Its backups are known as this cluster's.
        earlier = shutil.copy(tmp_path / "cluster.backup", tmp_path / f"{cluster.name}-20200101T000000Z.backup")
        same_sort = ["--no-volumes"] if release.is_before(0, 11) else []  # as that release's default
        cluster.minik8s("backup", str(tmp_path), "--keep=1", *same_sort)
        assert not earlier.exists()
    cluster.down("--delete")
    assert not cluster.directory.exists()

    with (tmp_path / "store.backup").open("rb") as file:
        revisions = {
            str(key.mod_revision) for key in backup.read(file).space.mvcc.live_records() if b"/kept-" in key.key
        }
    assert revisions == {each["metadata"]["resourceVersion"] for each in written}
    if release != RELEASES[0]:
        cluster.minik8s("restore", str(tmp_path / "cluster.backup"), "--kubeconfig", str(cluster.kubeconfig))
        assert kept_objects(cluster) == written


@pytest.mark.parametrize("release", RELEASES if IS_THOROUGH else RELEASES[-1:], ids=str)
def test_an_image_of_a_release_opens_whole(release: Release, tmp_path: Path) -> None:
    archive = tmp_path / "image.tar"
    (tmp_path / "page").write_text("kept")
    run(
        [
            *PYTHON,
            "-m",
            "minik8s.cli.entry",
            "image",
            "build",
            "a:1",
            "sh",
            f"{tmp_path}/page:/page",
            f"--output={archive}",
        ]
    )
    old = released_command(release, tmp_path, dict(os.environ))
    old("image", "load", archive, "--root", tmp_path / "runtime")
    store = ImageStore(tmp_path / "runtime/images")
    asyncio.run(store.collect_garbage())
    assert (store.find("a:1").layers[-1] / "page").read_text() == "kept"
    assert asyncio.run(store.load(archive)) == store.list()
