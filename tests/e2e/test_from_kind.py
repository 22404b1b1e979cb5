"""docs/from-kind.md and the pages that continue it work as printed. Scripts stand in for Docker, pip and sudo."""

import json
import os
import re
import shlex
import shutil
import socket
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import chain
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from minik8s.cluster.directory.cluster import load_cluster
from tests.ci.workflows import MACHINE_STAND_INS, job_commands, job_of_manual
from tests.e2e.harness import AS_NOBODY, NOBODY, ROOT, below, granting_ids, interpreter_of_anyone, strays
from tests.helpers import tutorials
from tests.helpers.ports import free_port
from tests.helpers.programs import missing_programs
from tests.helpers.waiting import wait_until
from tests.tools.ui.browser import chromium

PAGE = ROOT / "docs/from-kind.md"
_PAGES = (PAGE, ROOT / "docs/ingress.md", ROOT / "docs/reference/uninstall.md")
_MISSING = missing_programs("busybox", "curl")
_REDIS = "redis-check-rdb"  # Under another name, this program is the server.
_FOR_OCI = ("runc", "nft", "conntrack", "ip", "newuidmap", _REDIS)
_MISSING_FOR_OCI = [program for program in _FOR_OCI if not shutil.which(program)]
_HELLO = "Hello from the image"

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(bool(_MISSING), reason=f"needs what scripts/setup installs (missing: {_MISSING})"),
]
needs_oci = pytest.mark.skipif(
    os.getuid() != 0 or bool(_MISSING_FOR_OCI),
    reason=f"needs root and what scripts/setup installs (missing: {_MISSING_FOR_OCI})",
)

_PROGRAMS = {
    "kubectl": 'exec minik8s kubectl "$@"',
    "docker": """case "$*" in
"image inspect --format {{.Id}} -- web:1") echo sha256:1;;
"build --tag web:1 .") ;;
"save -- web:1") cat ~/work/docker.tar;;
"save --output web.tar web:1") cp ~/work/docker.tar web.tar;;
*) exit 1;;
esac""",
    "pip": 'echo "pip $*"',
    "pipx": 'echo "pipx $*"',
}
_KUBECONFIG = {
    "apiVersion": "v1",
    "kind": "Config",
    "clusters": [{"name": "kind-kind", "cluster": {"server": "https://kind.invalid"}}],
    "users": [{"name": "kind-kind", "user": {"token": "mine"}}],
    "contexts": [{"name": "kind-kind", "context": {"cluster": "kind-kind", "user": "kind-kind"}}],
}
_FAILING_TEST = """
def test_fails(minik8s):
    minik8s.load_image("web.tar")
    minik8s.kubectl("apply", "-f", "job.yaml")
    minik8s.wait("job/test", "Complete")
    assert not minik8s.kubectl("logs", "job/test")
"""
_KIND_CONFIG = """
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- extraPortMappings: [{containerPort: 30080, hostPort: PORT}]
- role: worker
  labels: {tier: web}
  extraPortMappings: [{containerPort: 80, hostPort: WEB}]
  extraMounts: [{hostPath: shared, containerPath: /shared}, {hostPath: html, containerPath: /html, readOnly: true}]
"""
_OWN_CONTROLLER = """
apiVersion: v1
kind: Pod
metadata: {name: controller}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: c
    image: web:1
    command: [sh, -c, "for d in a b c; do echo from the pod >/$d/index.html; done; exec busybox httpd -f -p 80 -h /a"]
    ports: [{containerPort: 80, hostPort: 80}]
    volumeMounts: [{name: a, mountPath: /a}, {name: b, mountPath: /b}, {name: c, mountPath: /c}]
  volumes:
  - {name: a, hostPath: {path: WORK/html}}
  - {name: b, hostPath: {path: /shared}}
  - {name: c, hostPath: {path: /html}}
"""
_NODE_SETUP = """
apiVersion: v1
kind: Pod
metadata: {name: setup}
spec:
  restartPolicy: Never
  hostPID: true
  containers:
  - name: c
    image: web:1
    command:
    - sh
    - -c
    - |
      busybox nsenter -t 1 -m touch WORK/entered
      busybox touch /proc/1/root/WORK/entered
      busybox grep -c ^Name /proc/1/status
    securityContext: {privileged: true}
    volumeMounts: [{name: a, mountPath: /a}]
  volumes: [{name: a, hostPath: {path: WORK/logs}}]
---
apiVersion: v1
kind: Pod
metadata: {name: exporter}
spec:
  restartPolicy: Never
  securityContext: {runAsUser: 65534, fsGroup: 2000}
  containers:
  - name: c
    image: web:1
    command: [busybox, ls, /host/etc, /claimed/index.html]
    volumeMounts: [{name: a, mountPath: /host}, {name: b, mountPath: /claimed}]
  volumes: [{name: a, hostPath: {path: /}}, {name: b, persistentVolumeClaim: {claimName: html}}]
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: html}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  local: {path: /html}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: tier, operator: Exists}]}]}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: html}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}, storageClassName: "", volumeName: html}
---
apiVersion: v1
kind: Pod
metadata: {name: suite}
spec:
  containers: [{name: c, image: "web:1", volumeMounts: [{name: a, mountPath: /a}]}]
  volumes: [{name: a, hostPath: {path: WORK/shared, type: Directory}}]
"""


class Reader:
    """A user of kind with a home and a temporary directory of their own, who types commands in ~/work."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.work = home / "work"
        self.data = home / ".local/share/minik8s"
        self.prefix = ["env", f"TMPDIR={home}/tmp", f"XDG_CONFIG_HOME={ROOT}/tests/offline"]
        for name, script in _PROGRAMS.items():
            self.write(f"bin/{name}", f"#!/bin/sh\n{script}\n").chmod(0o755)
        self.write(".kube/config", json.dumps(_KUBECONFIG))
        self.write("work/html/index.html", "Hello from the image\n")
        self.own_files = [
            ".config/minik8s/certs.d/mine/ca.crt",
            ".local/share/other/notes",
            ".cache/other",
            "tmp/notes",
        ]
        for name in self.own_files:
            self.write(name, "mine")

    def write(self, name: str, text: str) -> Path:
        file = self.home / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def become_nobody(self) -> None:
        found = interpreter_of_anyone()
        if found is None:
            pytest.skip("no interpreter and packages here that another user can read")
        line, environment = found
        environment = environment | {"PATH": f"{self.home}/bin:{environment['PATH']}"}
        variables = [f"{name}={value}" for name, value in environment.items()]
        command = shlex.join(["env", *variables, *line[len(AS_NOBODY) :]])
        self.write("bin/minik8s", f'#!/bin/sh\nexec {command} "$@"\n').chmod(0o755)
        python = shlex.join(["env", *variables, line[len(AS_NOBODY)]])
        self.write("bin/python3", f'#!/bin/sh\n[ "$2" = pip ] || exec {python} "$@"\n').chmod(0o755)
        self.write("bin/pytest", '#!/bin/sh\nexec python3 -m pytest "$@"\n').chmod(0o755)
        self.prefix += [variable for variable in variables if variable.startswith("PYTHONPATH=")]  # for `kind`
        self.prefix = [*granting_ids(self.work), *AS_NOBODY, *self.prefix]
        for path in (self.home, *below(self.home)):
            os.chown(path, NOBODY, NOBODY)

    def become_runner(self) -> None:
        """Becomes the user of a CI job, who cannot change this machine."""
        for name, script in MACHINE_STAND_INS.items():
            self.write(f"bin/{name}", f"#!/bin/sh\n{script}\n").chmod(0o755)
        shutil.copy(ROOT / "tests/ci/job.yaml", self.work)
        self.become_nobody()
        self.build_image()

    def attempt(self, commands: str) -> str:
        return tutorials.run(commands, self.work, self.home, self.prefix)[0]

    def run(self, commands: str) -> str:
        """The output of commands that must all succeed."""
        output = self.attempt(f"trap 'echo failed: $BASH_COMMAND; pwd; exit' ERR\n{commands}\necho succeeded")
        assert output.endswith("succeeded\n"), output
        return output.removesuffix("succeeded\n")

    def wait_for(self, text: str, commands: str) -> None:
        """Tries again, as a reader does while the cluster has not reacted yet."""
        wait_until(lambda: text in self.attempt(commands), lambda: f"{text!r} of {commands}: {self.attempt(commands)}")

    def build_image(self) -> None:
        self.run("minik8s image build web:1 busybox html:/www --command 'httpd -f -p 8080 -h /www' --output docker.tar")

    def check_uninstallation(self, *also_kept: str) -> None:
        """Uninstalls, and checks that exactly the user's own files and contexts remain."""
        output = self.attempt(block_with("pipx uninstall"))
        assert "pipx uninstall minik8s" in output
        assert not strays(self.home)
        assert str(self.home) not in Path("/proc/mounts").read_text()
        kept = [Path(name) for name in (*self.own_files, ".kube/config", *also_kept)]
        expected = set(kept).union(*(path.parents for path in kept)) - {Path()}
        found = {path.relative_to(self.home) for path in below(self.home)}
        assert {path for path in found if path.parts[0] not in ("bin", "work")} == expected, output
        assert {(self.home / name).read_text() for name in self.own_files} == {"mine"}
        assert yaml.safe_load((self.home / ".kube/config").read_text()) == _KUBECONFIG | {"current-context": ""}


@pytest.fixture
def reader(directory: Path) -> Iterator[Reader]:
    reader = Reader(directory)
    yield reader
    reader.attempt(block_with("pipx uninstall"))


def block_with(text: str) -> str:
    steps = chain.from_iterable(tutorials.steps_of(page) for page in _PAGES)
    (block,) = [block for _, block, _ in steps if text in block]
    return block


def commands_by_task() -> dict[str, str]:
    """The commands and flags in the last column of the table."""
    return dict(re.findall(r"^\| (.+?) \|.*\| `([^`]+)` \|$", PAGE.read_text(), re.MULTILINE))


def test_commands_and_flags_of_the_table_do_their_tasks(reader: Reader) -> None:
    table = commands_by_task()
    reader.build_image()
    reader.run(table.pop("create"))
    assert re.search(r"\* +default +running", reader.run(table.pop("list")))
    reader.run(table.pop("load an image"))
    assert "web:1" in reader.run("minik8s image list")
    reader.run(table.pop("export logs"))
    assert (reader.work / "logs/apiserver-0.log").read_text()

    reader.run("kubectl create configmap kept")
    reader.run(table.pop("stop"))
    assert not strays(reader.data)
    reader.run(table.pop("start again"))
    reader.run("kubectl get configmap kept")
    reader.run(table.pop("delete"))
    assert not (reader.data / "default").exists()

    port = free_port()
    reader.run(" ".join(["minik8s up", *table.values()]).replace("6550", str(port)))
    kubectl = "kubectl --kubeconfig dev.yaml --context minik8s-dev"
    assert len(reader.run(f"{kubectl} get nodes -o name").split()) == 3
    assert f"https://127.0.0.1:{port}" in (reader.work / "dev.yaml").read_text()
    certificate = x509.load_pem_x509_certificate(ssl.get_server_certificate(("127.0.0.1", port)).encode())
    assert x509.DNSName("dev.test") in certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value

    reader.check_uninstallation()
    assert not (reader.work / "dev.yaml").exists()


@needs_oci
@pytest.mark.parametrize(("user", "engine"), [("root", "oci"), ("nobody", "oci"), ("nobody", "process")])
def test_browser_pod_and_machine_reach_each_other_also_after_a_restart(reader: Reader, user: str, engine: str) -> None:
    """The reader's PATH has no sbin directory, in which nft is. Free ports stand in for those of the page."""
    if user == "nobody":
        reader.become_nobody()
    reader.build_image()
    web, database, published = free_port(), free_port(), free_port()
    node_port = 30000 + published % 2000

    def lines_with(text: str) -> list[str]:
        block = re.sub(r"8080(?=:80)|(?<=localhost:)8080", str(web), block_with(text).replace("6379", str(database)))
        return block.replace("--engine oci", f"--engine {engine}").splitlines()

    up, *commands, curl = lines_with("--engine oci")
    call_ingress, call_database = lines_with("host.minik8s.internal")

    def check_connections() -> None:
        reader.wait_for(_HELLO, curl)
        reader.wait_for(_HELLO, f"curl -s localhost:{published}")
        reader.wait_for(_HELLO, call_ingress)
        assert "+PONG" in reader.run(call_database)
        browser.open(f"http://shop.localhost:{web}")
        assert browser.text("body") == _HELLO

    with (
        running(_REDIS, f"redis-server --bind 127.0.0.1 --port {database} --save ''", reader.work),
        chromium() as browser,
    ):
        browser.command("Network.enable")
        browser.command("Network.setCacheDisabled", cacheDisabled=True)
        reader.run(f"{up} --stores 1 --apiservers 1 --publish {published}:{node_port}")
        reader.run("\n".join([*commands, *lines_with("create ingress")]))
        patch = {"spec": {"externalTrafficPolicy": "Local", "ports": [{"port": 8080, "nodePort": node_port}]}}
        reader.run(f"kubectl patch service web -p '{json.dumps(patch)}'")
        check_connections()
        assert "No such file" in reader.attempt("kubectl exec deployment/web -- ls /usr/bin/curl")
        assert "cluster images has this port" in reader.attempt(f"minik8s up --name second --publish {web}:80")

        reader.run("minik8s down --name images")
        with socket.create_server(("127.0.0.1", web)):
            assert f"--publish {web}:80: the port is in use by" in reader.attempt("minik8s up --name images")
        reader.run("minik8s up --name images")
        check_connections()
        check_reach_of_pods(reader, database)
    reader.check_uninstallation()


@contextmanager
def running(program: str, command: str, directory: Path) -> Iterator[None]:
    with subprocess.Popen(shlex.split(command), executable=program, cwd=directory, stdout=subprocess.DEVNULL) as server:
        try:
            yield
            assert server.poll() is None
        finally:
            server.kill()


def check_reach_of_pods(reader: Reader, database: int) -> None:
    """Calls the addresses in statuses, and servers of the machine, from several kinds of pods."""
    cluster = load_cluster(reader.data / "images")
    assert cluster
    path = "{range .items[*].status.loadBalancer.ingress[0]}{.ip} {end}"
    ingress, balancer = reader.run(f"kubectl get ingress/shop service/web -o jsonpath='{path}'").split()
    web = cluster.ingress_address(80)[1]
    public, private = free_port(), free_port()
    calls = {
        "ingress": f"wget -qO- --header Host:shop.localhost {ingress}:{web}",
        "name": f"wget -qO- --header Host:shop.localhost ingress.minik8s.internal:{web}",
        "balancer": f"wget -qO- {balancer}:8080",
        "database": f"sh -c 'echo PING | busybox nc -w 3 host.minik8s.internal {database}'",
        "public": f"wget -qO- host.minik8s.internal:{public}",
        "private": f"wget -qO- host.minik8s.internal:{private}",
    }
    jobs = [
        f"busybox timeout 3 busybox {call} | grep -qE 'Hello|PONG' && echo {name} &" for name, call in calls.items()
    ]
    script = shlex.quote(f"exec 2>/dev/null; {' '.join(jobs)} wait")

    def check(pod: str, *expected: str) -> None:
        def reached() -> set[str]:
            return set(reader.attempt(f"kubectl exec {pod} -- sh -c {script}").split())

        wait_until(lambda: reached() == set(expected), lambda: f"{pod} to reach {expected}, not {reached()}")

    def start(name: str, **spec: object) -> str:
        overrides = json.dumps({"spec": {"terminationGracePeriodSeconds": 0, **spec}})
        reader.run(f"kubectl run {name} --image=web:1 --overrides='{overrides}' --command -- sleep 999")
        return name

    everything = calls.keys() - {"private"}
    with (
        running("busybox", f"httpd -f -h html -p 0.0.0.0:{public}", reader.work),
        running("busybox", f"httpd -f -h html -p 127.0.0.1:{private}", reader.work),
    ):
        check("deployment/web", *everything)
        check(start("on-node", nodeName="node-0", hostNetwork=True, dnsPolicy="ClusterFirstWithHostNet"), *everything)
        if not cluster.has_networks:
            return
        ports = [{"containerPort": port, "hostPort": port} for port in (web, 8080)]
        container = {"name": "c", "image": "web:1", "command": ["sleep", "999"], "ports": ports}
        check(start("second", nodeName="node-1", containers=[container]), *everything)
        assert "refused" in reader.attempt(f"kubectl exec second -- timeout 20 wget {ingress}:{public}")

        dns_rule = {"ports": [{"port": 53, "protocol": "UDP"}]}
        for ip, port, expected in ((cluster.edge_ip, web, "ingress name"), (cluster.machine_ip, database, "database")):
            rule = {"to": [{"ipBlock": {"cidr": f"{ip}/32"}}], "ports": [{"port": port}]}
            policy = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "out"}}
            spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [rule, dns_rule]}
            reader.run(f"echo '{json.dumps(policy | {'spec': spec})}' | kubectl apply -f -")
            check("second", *expected.split())


@needs_oci
def test_kind_creates_the_configured_cluster_and_deletes_it(reader: Reader) -> None:
    port = free_port()
    web = free_port()
    reader.write("work/kind.yaml", _KIND_CONFIG.replace("PORT", str(port)).replace("WEB", str(web)))
    reader.write("work/controller.yaml", _OWN_CONTROLLER.replace("WORK", str(reader.work)))
    reader.write("work/setup.yaml", _NODE_SETUP.replace("WORK", str(reader.work)))
    reader.become_runner()
    set_path, create, load, get_nodes, delete = block_with("envtest --kind").splitlines()

    def run(commands: str) -> str:
        return reader.run(f"{set_path}\n{commands}")

    run(f"{create} --image kindest/node:v1.33.1 --config - <kind.yaml")
    assert run("kind get clusters") == "ci\n"
    assert "Server Version: v1.33" in run("kubectl version")
    assert run(f"{get_nodes} -l tier=web -o name") == "node/ci-worker\n"
    assert run("kind get nodes --name ci") == "ci-control-plane\nci-worker\n"
    # e2e-framework waits for three such pods, also on a single node.
    selectors = "-l 'k8s-app in (kindnet,kube-dns,kube-proxy)' --field-selector spec.nodeName=ci-control-plane"
    assert len(run(f"kubectl get pods -A {selectors} -o name").split()) == 3
    taints = run(f"{get_nodes} -l node-role.kubernetes.io/control-plane -o jsonpath={{..taints}}")
    assert {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"} in json.loads(taints)

    run(f"{load}; kubectl apply -f job.yaml; kubectl create deployment web --image=web:1")
    run("kubectl create service nodeport web --tcp=8080 --node-port=30080")
    reader.wait_for(_HELLO, f"curl -s localhost:{port}")
    run("kubectl create ingress web --rule='/*=web:8080'")
    reader.wait_for(_HELLO, f"curl -s localhost:{web}")
    assert not run("kubectl get ingress web -o jsonpath={.spec.ingressClassName}").strip()
    run("kubectl apply -f controller.yaml")
    reader.wait_for("from the pod", f"curl -s localhost:{web}")
    assert (reader.work / "shared/index.html").read_text() == "from the pod\n"
    assert _HELLO in (reader.work / "html/index.html").read_text()
    run("kubectl delete pod controller")
    reader.wait_for(_HELLO, f"curl -s localhost:{web}")
    assert "loaded" in run("kind load image-archive <(cat docker.tar) --name ci")
    run("kubectl wait job/test --for=condition=Complete --timeout=2m; kind export logs logs --name ci")
    (log,) = reader.work.glob("logs/ci-worker/pods/*/read/0.log")
    assert "Hello from the volume" in log.read_text()
    assert (reader.work / "logs/apiserver-0.log").read_text()

    check_files_of_machine(reader)

    run(delete)
    assert not (reader.data / "kind-ci").exists()
    reader.check_uninstallation()


def check_files_of_machine(reader: Reader) -> None:
    """Runs pods that take their node for a machine of its own, and one that expects the files of this machine."""

    def owners_and_modes() -> dict[Path, tuple[int, int]]:
        paths = [*reader.work.iterdir(), reader.work / "html/index.html"]
        return {path: (path.stat().st_gid, path.stat().st_mode) for path in paths}

    before = owners_and_modes()
    reader.run("kubectl apply -f setup.yaml")
    reader.run("kubectl wait pod/setup pod/exporter --for=jsonpath={.status.phase}=Succeeded --timeout=2m")
    assert owners_and_modes() == before
    assert "1" in reader.run("kubectl logs setup").splitlines()
    reader.wait_for("MachineProcessesProtected", "kubectl describe pod setup")
    reader.wait_for("add that path to the node's extraMounts", "minik8s why pod/setup")
    reader.wait_for("add that path to the node's extraMounts", "minik8s why pod/suite")
    assert "extraMounts" not in reader.attempt("minik8s why pod/exporter").partition("Last events")[0]


@needs_oci
def test_ci_job_with_a_cluster_runs_a_loaded_image_with_a_volume(reader: Reader) -> None:
    reader.become_runner()
    reader.run(job_commands(job_of_manual("cluster")))
    assert "Hello from the volume" in reader.run("kubectl logs job/test")


@needs_oci
def test_ci_job_with_pytest_runs_a_loaded_image_and_keeps_the_logs_of_a_failed_test(reader: Reader) -> None:
    job = job_of_manual("pytest")
    upload = job["steps"][-1]
    reader.write("work/test_mine.py", _FAILING_TEST)
    reader.write("work/pytest.ini", "[pytest]\nminik8s_stores = 1\nminik8s_apiservers = 1\nminik8s_nodes = 1\n")
    reader.become_runner()
    output = reader.attempt(job_commands(job))
    assert re.search("--engine oci +works", output), output
    assert "assert not 'Hello from the volume" in output, output
    assert upload["if"] == "failure()"
    (log,) = (reader.work / upload["with"]["path"]).glob("*/apiserver-0.log")
    assert log.read_text()

    # The uninstallation also finds what the other commands have left, and spares files among them.
    reader.run("minik8s up --engine fake --stores 1 --apiservers 1 --nodes 1; minik8s snapshot save prepared")
    reader.run("minik8s down; minik8s envtest")
    reader.write(".local/share/minik8s/.sweeps/findings.json", "{}")
    for name in ("default/notes", "backups/notes", ".snapshots/1/notes", ".notes"):
        reader.own_files.append(f".local/share/minik8s/{name}")
        reader.write(reader.own_files[-1], "mine")
    os.chown(reader.data / ".sweeps", NOBODY, NOBODY)
    reader.check_uninstallation(".local/share/minik8s/default/.minik8s-claim")  # It marks a directory that stays.
