"""docs/from-kind.md works as it is printed. Scripts stand in for Docker, pip and pipx."""

import json
import os
import re
import shlex
import shutil
import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from tests import tutorials
from tests.e2e.harness import AS_NOBODY, NOBODY, ROOT, below, granting_ids, interpreter_of_anyone, strays
from tests.ports import free_port
from tests.programs import missing_programs
from tests.waiting import wait_until

PAGE = ROOT / "docs/from-kind.md"
_MISSING = missing_programs("busybox", "curl")
_MISSING_FOR_OCI = [program for program in ("runc", "nft", "conntrack", "ip", "newuidmap") if not shutil.which(program)]

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(bool(_MISSING), reason=f"needs what scripts/setup installs (missing: {_MISSING})"),
]

_PROGRAMS = {
    "kubectl": 'exec minik8s kubectl "$@"',
    "docker": """case "$*" in
"image inspect --format {{.Id}} -- web:1") echo sha256:1;;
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
    minik8s.load_image("docker.tar")
    assert "node-0" not in minik8s.kubectl("get", "nodes")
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
        variables = [f"{name}={value}" for name, value in environment.items()]
        command = shlex.join(["env", *variables, *line[len(AS_NOBODY) :]])
        self.write("bin/minik8s", f'#!/bin/sh\nexec {command} "$@"\n').chmod(0o755)
        self.prefix = [*granting_ids(self.work), *AS_NOBODY, *self.prefix]
        for path in (self.home, *below(self.home)):
            os.chown(path, NOBODY, NOBODY)

    def attempt(self, commands: str) -> str:
        return tutorials.run(commands, self.work, self.home, self.prefix)[0]

    def run(self, commands: str) -> str:
        """The output of commands that must all succeed."""
        output = self.attempt(f"trap 'echo failed: $BASH_COMMAND; pwd; exit' ERR\n{commands}\necho succeeded")
        assert output.endswith("succeeded\n"), output
        return output.removesuffix("succeeded\n")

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
    (block,) = [block for _, block, _ in tutorials.steps_of(PAGE) if text in block]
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


@pytest.mark.skipif(
    os.getuid() != 0 or bool(_MISSING_FOR_OCI),
    reason=f"needs root and what scripts/setup installs (missing: {_MISSING_FOR_OCI})",
)
@pytest.mark.parametrize("user", ["root", "nobody"])
def test_own_image_answers_in_isolation_and_is_uninstalled(reader: Reader, user: str) -> None:
    """The reader's PATH has no sbin directory, in which nft is."""
    if user == "nobody":
        reader.become_nobody()
    reader.build_image()
    *commands, curl = block_with("--engine oci").splitlines()
    reader.run("\n".join(commands))
    # A reader tries again: the address is assigned after a moment.
    wait_until(lambda: "Hello from the image" in reader.attempt(curl), lambda: reader.attempt(curl))
    assert "No such file" in reader.attempt("kubectl exec deployment/web -- ls /usr/bin/curl")
    reader.check_uninstallation()


def test_ci_job_keeps_the_logs_of_a_failed_test(reader: Reader) -> None:
    workflow = yaml.safe_load(PAGE.read_text().partition("```yaml\n")[2].partition("```")[0])
    *steps, upload = workflow["jobs"]["test"]["steps"]
    reader.build_image()
    reader.write("work/vendor/minik8s-1-py3-none-any.whl", "")
    reader.write("work/test_mine.py", _FAILING_TEST)
    output = reader.attempt("\n".join(step["run"] for step in steps if "run" in step))
    assert "pip install pytest vendor/minik8s-1-py3-none-any.whl" in output
    assert "assert 'node-0' not in" in output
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
    reader.check_uninstallation(".local/share/minik8s/default/.minik8s-claim")  # It marks a directory that stays.
