"""The methods that tests use on a running cluster: kubectl, namespaces, CRDs, waiting, port forwarding, images."""

import json
import os
import re
import shlex
import socket
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread
from time import monotonic, sleep

from minik8s.api.apiextensions_v1 import CUSTOMRESOURCEDEFINITIONS
from minik8s.api.kind import resource_path
from minik8s.client.blocking.rest import RestClient
from minik8s.client.blocking.status_error import ServerStatusError
from minik8s.cluster.clients import cluster_network
from minik8s.cluster.clients.api import api_client
from minik8s.cluster.directory import enclosing_cluster
from minik8s.cluster.directory.certificates import ClusterCertificates
from minik8s.cluster.directory.cluster import Cluster as Record
from minik8s.cluster.directory.runtime_notes import isolation_warning
from minik8s.cluster.processes.programs import own_command
from minik8s.testing import kubectl_fork_server
from minik8s.testing.exit_guard import VARIABLE, kill_at_exit
from minik8s.testing.namespaces import create_namespace, delete_namespace
from minik8s.testing.refused_pods import run_unless_refused
from minik8s.testing.report import describe
from minik8s.testing.wait_conditions import describe_actual_state, wait_flags
lazy from minik8s.cluster import rewind
lazy from minik8s.testing.namespace_problems import describe_problems
lazy from minik8s.tools.install import apply_objects, manifest_rendering, operator_runner, project
lazy from minik8s.tools.timeline.secret_collection import build_cluster_secret_redactor

_SERVED_TIMEOUT_S = 30.0
_POLL_S = 0.05
_FORWARDING_LINE = re.compile(r"Forwarding from 127\.0\.0\.1:(\d+)")


class KubectlError(Exception):
    """Raised when kubectl fails; the message contains the command line and kubectl's error output."""


class ClusterHandle:
    """A running cluster, as tests use it: runs kubectl, waits for objects, forwards ports, loads CRDs and images."""

    kubeconfig: str
    """The path of a kubeconfig file for any Kubernetes client. Its user is a cluster administrator."""
    url: str
    """The URL of the Kubernetes API."""
    _refuses_pods = False  # as it has no user namespaces

    def attach(self, record: Record, directory: Path, kubeconfig: str) -> None:
        """Connect this handle to the running cluster in `directory`."""
        self.record = record
        self.directory = directory
        self.kubeconfig = kubeconfig
        self.url = record.api_url
        self._refuses_pods = bool(isolation_warning(directory))
        self._certificates = ClusterCertificates(record, directory / "pki")
        self._api = api_client(self.url, self._certificates.admin_identity())

    def kubectl(self, *args: str | int | Path, stdin: str = "") -> str:
        """Run kubectl, and return what it prints. kubectl need not be installed. Raises KubectlError if it fails.

        cluster.kubectl("rollout", "status", "deployment/web", "--namespace", namespace)
        """

        def run(words: Sequence[str]) -> subprocess.CompletedProcess[str]:
            return kubectl_fork_server.run(["--kubeconfig", self.kubeconfig, *words], stdin)

        words = list(map(str, args))
        return _checked_output(run_unless_refused(run, words) if self._refuses_pods else run(words))

    @contextmanager
    def namespace(self, prefix: str = "test") -> Iterator[str]:
        """Create a namespace for the block, ready for pods. At the end of the block, start its deletion."""
        name = create_namespace(self._api, prefix)
        try:
            yield name
        finally:
            delete_namespace(self._api, name)

    def wait(self, what: str, condition: str, *, namespace: str = "default", timeout: str = "60s") -> None:
        """Wait until an object exists and meets a condition. Raises AssertionError with its actual state on a timeout.

        cluster.wait("deployment/web", "Available", namespace=namespace)
        cluster.wait("job/sum", "jsonpath={.status.succeeded}=3", namespace=namespace)
        """
        scope = ("--namespace", namespace)
        goals = [f"--for={goal}" for goal in wait_flags(condition)]
        try:
            self.kubectl("wait", what, *goals, f"--timeout={timeout}", *scope)
        except KubectlError as failure:
            if "timed out" not in str(failure):  # kubectl cannot wait for this object.
                raise AssertionError(f"{what} is not {condition}: {failure}") from None
            state = str(failure)
            with suppress(KubectlError):
                output = self.kubectl("get", what, "--ignore-not-found", "--output=json", *scope)
                state = describe_actual_state(json.loads(output), condition) if output else "it does not exist"
            why = f"{what} is not {condition} after {timeout}: {state}"
            raise AssertionError(f"{why}\n{self.describe(namespace)}") from None

    def install_crds(self, path: str | Path) -> list[str]:
        """Create the CustomResourceDefinitions of a file or folder, and return once every API server serves them.

        If a folder contains a kustomization, its resources are applied.
        """
        text = ""
        if manifest_rendering.is_kustomization(Path(path)):
            text = apply_objects.kubectl_input(manifest_rendering.render(Path(path)))
        source = "-" if text else path  # "-" is kubectl's standard input.
        applied = self.kubectl("apply", "--server-side", "--filename", source, "--output=name", stdin=text).split()
        # A line is "customresourcedefinition.apiextensions.k8s.io/widgets.example.com".
        definitions = [name.partition("/")[2] for name in applied if name.startswith("customresourcedefinition")]
        self.wait_until_served(definitions)
        return definitions

    def wait_until_served(self, definitions: Sequence[str]) -> None:
        """Wait until every API server serves the kinds of the CustomResourceDefinitions with these names."""
        for name in definitions:
            self.wait(f"customresourcedefinition/{name}", "Established")
            spec = self._api.get(CUSTOMRESOURCEDEFINITIONS.path(name), _SERVED_TIMEOUT_S)["spec"]
            for version in spec["versions"]:
                if version["served"]:
                    discovery = resource_path(f"{spec['group']}/{version['name']}")
                    self._wait_until_all_apiservers_serve(discovery, spec["names"]["plural"])

    @contextmanager
    def installed(
        self,
        path: str | Path,
        *program: str,
        namespace: str = "default",
        values: Sequence[str | Path] = (),
        deployment: str = "",
        host_network: bool = False,
    ) -> Iterator[list[Path]]:
        """Install an operator, and run `program` in place of its image during the block. Yields the program's logs.

        with cluster.installed("config/default", "bin/manager"):
            cluster.kubectl("apply", "-k", "config/samples")

        `path` is a kustomization, a Helm chart or manifests. The other arguments are as the flags of `minik8s up`.
        At the end, the operator's admission webhooks are deleted, and its other objects stay.
        """
        installation = project.load_installation(
            [Path(path)],
            [program] if program else [],
            namespace=namespace,
            values=[*map(Path, values)],
            deployments=[deployment] if deployment else [],
            has_host_network=host_network,
        )
        apply_objects.install(self, installation, print)
        try:
            with (
                kill_at_exit() as mark,
                operator_runner.run_operators(self, installation, {VARIABLE: mark}) as operators,
            ):
                yield [operator.log for operator in operators]
        finally:
            with suppress(KubectlError):  # The cluster may be stopped, or have a fault.
                apply_objects.delete_webhooks(self, installation)

    @contextmanager
    def port_forward(self, target: str, port: int, *, namespace: str = "default") -> Iterator[str]:
        """Forward a local port to a pod or Service during the block. Yields its address, `127.0.0.1:PORT`.

        with cluster.port_forward("service/web", 80, namespace=namespace) as address:
            urllib.request.urlopen(f"http://{address}/")
        """
        command = [*own_command(), "kubectl", "port-forward", target, f":{port}", "--namespace", namespace]
        command += ["--kubeconfig", self.kubeconfig]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            assert process.stdout
            output = process.stdout.readline()
            # kubectl prints a line for each connection, and would block if nothing read them.
            reader = Thread(target=_discard_lines, args=(process.stdout,), daemon=True)
            reader.start()
            try:
                if not (match := _FORWARDING_LINE.match(output)):
                    raise KubectlError(f"kubectl port-forward {target}: {output.strip()}")
                yield f"127.0.0.1:{match[1]}"
            finally:
                process.terminate()
                reader.join()

    def run(
        self, *command: str | int | Path, namespace: str = "default", stdin: str = "", check: bool = True
    ) -> subprocess.CompletedProcess[str]:
        """Run a program of this machine in the cluster's network, as `minik8s run` does, and wait for its end.

        assert "ok" in cluster.run("curl", "-s", "http://web:8080", namespace=namespace).stdout

        With `check`, it raises CalledProcessError, with the program's error output as a note, if the program fails.
        """
        own = ["run", "--name", self.record.name, "--data-dir", str(self.directory.parent), "--namespace", namespace]
        process = _run_own_command([*own, "--", *map(str, command)], stdin)
        process.args = [*map(str, command)]
        if check and process.returncode:
            error = subprocess.CalledProcessError(process.returncode, process.args, process.stdout, process.stderr)
            error.add_note(process.stderr.strip())
            raise error
        return process

    def connect(self, ip: str, port: int) -> socket.socket:
        """Open a TCP connection to the address of a pod or Service. Raises OSError, also after 30 s without an answer.

        with cluster.connect(service.spec.cluster_ip, 6379) as connection:
            connection.sendall(request)
        """
        return cluster_network.connect(self.directory, (ip, port))

    def load_image(self, source: str | Path, *, tag: str = "") -> None:
        """Load an image onto the nodes: an archive, an OCI layout, or the name of a local Docker or podman image.

        `tag`: the name that pods use for it, instead of the names in the archive.
        """
        self._run_image_command("load", str(source), *(["--tag", tag] if tag else []))

    def build_image(
        self,
        name: str,
        *paths: str | Path,
        base: str | Path = "",
        command: Sequence[str] = (),
        env: Mapping[str, str] | None = None,
        workdir: str = "",
        dockerfile: str | Path = "",
        restart: bool = False,
    ) -> None:
        """Build an image onto the nodes, as `minik8s image build --load` does. Each path is `PATH[:TARGET]`.

        cluster.build_image("shop:dev", "app:/app", base="python:3-slim", command=["python", "/app/main.py"])
        """
        values = {"from": base, "command": shlex.join(command), "workdir": workdir, "dockerfile": dockerfile}
        flags = [f"--{flag}={value}" for flag, value in values.items() if value]
        flags += [f"--env={variable}={value}" for variable, value in (env or {}).items()]
        self._run_image_command("build", name, *map(str, paths), *flags, "--restart" if restart else "--load")

    def _run_image_command(self, *words: str) -> None:
        arguments = ["image", *words, "--name", self.record.name, "--data-dir", str(self.directory.parent)]
        process = _run_own_command(arguments)
        process.args = ["minik8s", *arguments]  # for the error message
        _checked_output(process)

    @contextmanager
    def rewound(self) -> Iterator[None]:
        """Undo the block's changes to API objects, except to nodes, events and continuously held Leases.

        For tests that change objects outside of namespaces: CustomResourceDefinitions, webhooks, ClusterRoles.
        """
        before = rewind.read_restorable_objects(self.record, self._certificates)
        leases = rewind.read_leases(self.record, self._certificates)
        try:
            yield
        finally:
            rewind.restore_objects(self.record, self._certificates, before)
            rewind.restore_leases(self.record, self._certificates, leases)

    def describe(self, namespace: str) -> str:
        """Return what may explain a failure in a namespace: what `minik8s why` finds, events, unready pods, their logs.

        The values of Secrets are hidden.
        """
        parts = describe_problems(self.record, self.directory, namespace), describe(self._api, namespace)
        return build_cluster_secret_redactor(self.record, self.directory).redact_text("\n\n".join(filter(None, parts)))

    def _wait_until_all_apiservers_serve(self, path: str, plural: str) -> None:
        admin = self._certificates.admin_identity()
        deadline_s = monotonic() + _SERVED_TIMEOUT_S
        for name in self.record.apiserver_names:
            api = api_client(self.record.apiserver_url(name), admin)
            while not _serves_resource(api, path, plural):
                if monotonic() > deadline_s:
                    raise AssertionError(f"{name} does not serve {path}/{plural}")
                sleep(_POLL_S)


def _serves_resource(api: RestClient, path: str, plural: str) -> bool:
    """Whether an API server lists a resource. It responds with 404 until it serves the group."""
    try:
        return any(resource["name"] == plural for resource in api.get(path)["resources"])
    except ServerStatusError as error:
        if error.code in (401, 403):  # Waiting would not help.
            raise
        return False


def _discard_lines(lines: Iterable[str]) -> None:
    for _ in lines:
        pass


def _run_own_command(arguments: Sequence[str], stdin: str | None = None) -> subprocess.CompletedProcess[str]:
    # If `minik8s run` has started the test, the network that it is in stands for the machine of the test's cluster.
    environment = os.environ | {enclosing_cluster.VARIABLE: ""}
    line = [*own_command(), *arguments]
    return subprocess.run(
        line, input=stdin, env=environment, capture_output=True, text=True, errors="replace", check=False
    )


def _checked_output(process: subprocess.CompletedProcess[str]) -> str:
    """Return the output of a command. Raises KubectlError if the command failed."""
    if process.returncode:
        message = process.stderr.strip() or process.stdout.strip() or f"ended with {process.returncode}"
        raise KubectlError(f"{' '.join(process.args)}: {message}")
    return process.stdout
