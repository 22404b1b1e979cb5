"""The README's examples, images, volumes and backups work on a machine that has only what the manual requires."""

import json
import re
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.bare_machine import KUBECONFIG, BareMachine, required_programs
from tests.e2e.harness import NOBODY, ROOT, interpreter_of_anyone
from tests.helpers import readme, tutorials
from tests.helpers.factories import pod_document
from tests.helpers.programs import missing_programs
from tests.helpers.root import needs_sys_admin
from tests.helpers.thorough import IS_THOROUGH
from tests.helpers.waiting import wait_until
from tests.node.runtime.images.tars import entry, image, link, oci_archive, tar

pytestmark = [pytest.mark.long, needs_sys_admin]

STARTS = {"process without root": ("process", NOBODY), "oci as root": ("oci", 0)}
if IS_THOROUGH:
    STARTS |= {"process as root": ("process", 0), "oci without root": ("oci", NOBODY)}


@pytest.fixture(scope="module", params=STARTS)
def machine(request: pytest.FixtureRequest) -> Iterator[BareMachine]:
    if missing_programs("busybox", *required_programs()) or not interpreter_of_anyone():
        pytest.skip("needs what scripts/setup installs, and packages that another user can read")
    engine, user = STARTS[request.param]
    with tempfile.TemporaryDirectory(prefix="m8s-") as name:
        machine = BareMachine(Path(name), user)
        try:
            flag = "--engine auto" if engine == "oci" else ""
            refusal = machine.run("! minik8s up")
            assert "a mounted file" in refusal and "--kubeconfig FILE" in refusal
            machine.environment["KUBECONFIG"] = f"{machine.environment['HOME']}/own.kubeconfig"
            output = machine.run(f"minik8s up {flag} --apiservers 1 --nodes 1 --wait 240")
            print(output)
            assert ("auto chooses oci" in output) == (engine == "oci")
            assert "apt-get" not in output
            assert (machine.home / ".kube/config").read_text() == KUBECONFIG
            yield machine
        finally:
            machine.run("minik8s down --delete", check=False)
            machine.close()


def start_pod(machine: BareMachine, name: str, container: dict, *others: dict, **spec: object) -> None:
    pod = pod_document(name)
    pod["spec"] = {"containers": [{"name": "c", **container}], "terminationGracePeriodSeconds": 0, **spec}
    (machine.home / "pod.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [*others, pod]}))
    machine.run(
        "kubectl create -f pod.json\n"
        f"kubectl wait pod/{name} --for=condition=Ready --timeout=90s || {{ kubectl describe pod/{name}; false; }}"
    )


def test_examples_of_the_readme_print_what_it_shows(machine: BareMachine) -> None:
    steps = tutorials.steps_of(ROOT / "README.md")
    assert steps
    for _, block, shown in steps:
        for _ in range(5):  # A reader looks again if the cluster has not reacted yet.
            output = machine.run(block, check=False)
            if not (missing := tutorials.missing_lines(shown.splitlines(), output)):
                break
        assert not missing, output
    client, test = re.findall(r"^```python\n(.*?)^```", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL)
    (machine.home / "client.py").write_text(client)
    assert "once and in order" in machine.run("\n".join([*readme.commands("Kill a leader"), "python client.py"]))
    if machine.user:  # The fixture has a cluster of its own, so one of the machines is enough.
        (machine.home / "test_mine.py").write_text(test)
        machine.run("PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 pytest -p minik8s.testing.plugin test_mine.py")


def test_container_lacks_the_files_that_its_image_deletes(machine: BareMachine) -> None:
    busybox = entry("box/busybox", Path(shutil.which("busybox")).read_bytes(), mode=0o755)
    lower = tar(busybox, link("box/sleep", "busybox"), *map(entry, ("app/kept", "app/gone", "app/cache/old")))
    upper = tar(*map(entry, ("app/.wh.gone", "app/cache/.wh..wh..opq", "app/cache/new")))
    oci_archive(machine.home / "slim.tar", *image([lower, upper], Cmd=["/box/sleep", "1000"]), "localhost/slim:1")
    machine.run("minik8s image load slim.tar")
    start_pod(machine, "slim", {"image": "localhost/slim:1"})
    files = machine.run("kubectl exec slim -- /box/busybox find /app ! -type d").split()
    assert sorted(files) == ["/app/cache/new", "/app/kept"]


def test_pod_has_its_name_a_shared_pid_namespace_and_a_terminal(machine: BareMachine) -> None:
    start_pod(machine, "shell", {"image": "any", "command": ["sleep", "1000"]}, shareProcessNamespace=True)
    look = "kubectl exec -it shell -- sh -c 'test -t 0 && cat /proc/sys/kernel/hostname /proc/1/comm'"
    assert machine.run(f"python -c 'import pty, sys; pty.spawn(sys.argv[1:])' {look}").split() == ["shell", "pause"]


def test_volume_is_apart_from_the_machine_and_returns_with_a_restore(machine: BareMachine) -> None:
    data = machine.run("mkdir data; echo machine >data/rows; echo ~/data").strip()
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}}
    claim["spec"] = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "16Mi"}}}
    container = {"image": "any", "command": ["sleep", "1000"], "volumeMounts": [{"name": "v", "mountPath": data}]}
    start_pod(machine, "db", container, claim, volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])
    machine.run(
        f"kubectl exec db -- sh -c 'echo saved >{data}/rows'\n"
        "minik8s backup all.backup --volumes; minik8s down --delete; minik8s restore all.backup"
    )
    wait_until(lambda: machine.run(f"kubectl exec db -- cat {data}/rows", check=False) == "saved\n", "the saved rows")
    assert (machine.home / "data/rows").read_text() == "machine\n"


def test_kubectl_config_changes_the_mounted_kubeconfig(machine: BareMachine) -> None:
    machine.run("env -u KUBECONFIG kubectl config use-context mine")
    assert "current-context: mine" in (machine.home / ".kube/config").read_text()
