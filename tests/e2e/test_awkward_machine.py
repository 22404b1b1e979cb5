"""The environment changes nothing: the tutorials and a pod of each engine work on an awkward machine."""

import json
import os
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.awkward_machine import AwkwardMachine
from tests.e2e.harness import interpreter_of_anyone, strays
from tests.helpers import tutorials
from tests.helpers.programs import missing_programs
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.long

UP = "minik8s up --stores 1 --apiservers 1 --nodes 1 --wait 240"
TUTORIALS = {  # with their shortcuts, and the lines that are not checked
    "first-cluster": ({}, ()),
    "kill-a-leader": ({"--for 20s": "--for 5s"}, ("writer: write-",)),
    "fix-an-operator": (
        {"--kinds requests": "--only lost:create:configmaps:default/home:1"},
        ("Single runs", "     - "),
    ),
}
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
LOOK = f"""cat /etc/hosts /etc/resolv.conf {ACCOUNT}/token >/dev/null && touch /sub/file &&
echo $(id -u):$(id -g) $(umask) $(cat /etc/app/config/word) $WORD; echo finished; exec sleep 1000"""


@pytest.fixture
def machine(directory: Path) -> Iterator[AwkwardMachine]:
    if os.geteuid() or not interpreter_of_anyone():
        pytest.skip("needs root, and packages that another user can read")
    if missing_programs("busybox", "curl", "newuidmap") or not Path("/usr/share/i18n/locales").exists():
        pytest.skip("needs busybox, curl, uidmap and locales")
    machine = AwkwardMachine(directory)
    yield machine
    for record in machine.home.glob(".local/share/minik8s/*/cluster.json"):
        machine.run(f"minik8s down --name {record.parent.name} --delete")
    assert not strays(directory)


def start_pod(machine: AwkwardMachine, name: str, security: dict, **container) -> None:
    mounts = [{"name": "c", "mountPath": "/etc/app/config"}, {"name": "e", "mountPath": "/sub", "subPath": "s"}]
    container |= {"name": "c", "volumeMounts": mounts, "env": [{"name": "WORD", "value": "語"}]}
    volumes = [{"name": "c", "configMap": {"name": "words"}}, {"name": "e", "emptyDir": {}}]
    spec = {"securityContext": security, "containers": [container], "volumes": volumes}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
    machine.run(
        f"echo {shlex.quote(json.dumps(pod))} | minik8s kubectl apply -f -\n"
        f"minik8s kubectl wait pod/{name} --for=condition=Ready --timeout=60s || ! minik8s kubectl get events"
    )


def wait_for_output(machine: AwkwardMachine, arguments: str, text: str) -> str:
    """The output of a kubectl command, as soon as it contains `text`."""

    def output_with_text() -> str:
        output = machine.run(f"minik8s kubectl {arguments}", check=False)
        return output if text in output else ""

    return wait_until(output_with_text, f"{text!r} from kubectl {arguments}")


@pytest.mark.parametrize("name", TUTORIALS)
def test_tutorial_prints_what_its_page_shows(machine: AwkwardMachine, name: str) -> None:
    shortcuts, unchecked = TUTORIALS[name]
    tutorials.follow(name, machine.home, shortcuts=shortcuts, unchecked=unchecked, prefix=machine.prefix)


def test_rehearsal_of_the_tutorial_finds_the_blocked_drain(machine: AwkwardMachine) -> None:
    """One event stands for the page, whose other events take long and meet the machine in the same way."""
    output = machine.run(
        "minik8s examples; cd minik8s-examples/rehearse-a-chart\n"
        "minik8s rehearse shop/templates upgrade-nodes with-spare --runs 1 --report found.html || test -s found.html"
    )
    assert "ID: upgrade-nodes:blocked:deployment/default/api" in output


@pytest.mark.parametrize("engine", ["process", "oci"])
def test_container_of_another_user_reads_its_files(machine: AwkwardMachine, engine: str) -> None:
    machine.run(
        f"{UP} --engine {engine}; minik8s kubectl create configmap words --from-literal=word=слово\n"
        f"minik8s image build look:1 busybox --command {shlex.quote(shlex.join(['sh', '-c', LOOK]))} --output l.tar\n"
        "minik8s image load l.tar"
    )
    profiles = {"seccompProfile": {"type": "RuntimeDefault"}, "seLinuxOptions": {"level": "s0"}}
    start_pod(machine, "user", {"runAsUser": 1234, **profiles}, image="look:1")
    start_pod(machine, "group", {"runAsGroup": 5678}, image="look:1")
    assert "1234:0 0022 слово 語" in wait_for_output(machine, "logs user", "finished")
    assert "0:5678 0022 слово 語" in wait_for_output(machine, "logs group", "finished")
    assert "these fields: seLinuxOptions\n" in wait_for_output(machine, "get events", "SecurityContextNotEnforced")


def test_simulated_pod_runs_and_a_read_only_kubeconfig_stays(machine: AwkwardMachine) -> None:
    machine.run(f"mkdir .kube; echo '# mine' >.kube/config; chmod 400 .kube/config; ! {UP} --engine fake")
    output = machine.run(f"{UP} --engine fake --kubeconfig other.yaml")
    assert "warning: HTTPS_PROXY is set" in output
    export = 'eval "$(minik8s env)"'
    machine.run(
        f"({export}\nminik8s kubectl run web --image=web; minik8s kubectl wait pod/web --for=condition=Ready)\n"
        "minik8s history pod/web; minik8s down"
    )
    assert (machine.home / ".kube/config").read_text() == "# mine\n"


def test_program_survives_jumps_of_the_clock_and_ends_with_its_data(machine: AwkwardMachine, directory: Path) -> None:
    machine.run(f"{UP}; minik8s kubectl create configmap words --from-literal=word=слово")
    script = LOOK.replace("exec sleep 1000", "trap exit TERM; sleep 1000 & wait")
    start_pod(machine, "web", {}, image="any", command=["sh", "-c", script])
    assert "0022 слово 語" in wait_for_output(machine, "logs web", "finished")
    call = f'curl -sS --cacert {ACCOUNT}/ca.crt --oauth2-bearer "$(cat {ACCOUNT}/token)" '
    call += "https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/api"
    for restarts, offset_s in enumerate((8 * 3600, 0), 1):
        machine.set_clock(offset_s)
        wait_for_output(machine, f"exec web -- sh -c {shlex.quote(call)}", "APIVersions")
        machine.run("minik8s kubectl exec web -- sh -c 'kill 1'", check=False)
        wait_for_output(machine, "get pod web --no-headers | tr -s ' '", f"1/1 Running {restarts} ")
    machine.run("mv .local removed")
    try:
        wait_until(lambda: not strays(directory), "the end of all processes")
    finally:
        machine.run("rm -rf .local; mv removed .local")


def test_help_is_printed_in_any_encoding(machine: AwkwardMachine) -> None:
    machine.run("minik8s up --help; PYTHONIOENCODING=ascii minik8s up --help")
