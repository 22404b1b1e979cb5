"""Runs a scenario repeatedly in one small cluster with the programs under test."""

import http.client
import json
import os
import socket
import threading
from collections.abc import Sequence
from contextlib import ExitStack
from time import monotonic
from typing import Self
from urllib.parse import urlsplit

import msgspec

from minik8s.cluster import rewind
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.cluster.records.certificates import ADMINISTRATOR, Certificates
from minik8s.kit.crypto.tls import client_context
from minik8s.kubectl.connection import kubeconfig
from minik8s.sweep.disturbances.disturbance import CHANGED, USER, Disturbance, Moment
from minik8s.sweep.disturbances.schema_changes import changes, schema_of
from minik8s.sweep.observation.changes import ChangedObjects, RequestLogReader, store_watch
from minik8s.sweep.observation.cpu_times import RunningTime
from minik8s.sweep.observation.objects import Document
from minik8s.sweep.observation.outcomes import Baseline, RunOutcome
from minik8s.sweep.runs.run import Run, RunEnvironment, RunTimeouts
from minik8s.sweep.setup.clusters import NewCluster
from minik8s.sweep.setup.program import Programs, SweptProgram
from minik8s.sweep.setup.scenario import Scenario
from minik8s.testing.exit_guard import VARIABLE

_REQUEST_S = 30.0


class SweepCluster:
    """Runs a scenario in its own cluster, which it returns to the same base state after each run."""

    def __init__(self, scenario: Scenario, new_cluster: NewCluster, mark: str, cancelled: threading.Event) -> None:
        """Prepare runs of a scenario. `mark`: see `exit_guard.kill_at_exit`. Setting `cancelled` cancels runs."""
        self._scenario, self._new_cluster, self._mark, self._cancelled = scenario, new_cluster, mark, cancelled
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            self._cluster = cluster = stack.enter_context(self._new_cluster())
            self._certificates = Certificates(cluster.record, cluster.directory / "pki")
            self._watch = stack.enter_context(store_watch(cluster.record, cluster.directory))
            self._before = rewind.objects(cluster.record, self._certificates)
            self._base = {key.removeprefix(rewind.ROOT).decode(): kv.value for key, kv in self._before.items()}
            address = urlsplit(cluster.url)
            context = client_context(self._certificates.admin())
            self._connection = http.client.HTTPSConnection(address.netloc, timeout=_REQUEST_S, context=context)
            stack.callback(self._connection.close)
            self._programs = self._prepared_programs()
            state = read_state(cluster.directory)
            components = {task.process.pid for task in state.tasks if task.process} if state else set()
            time = RunningTime(components)
            requests, user_requests = (
                RequestLogReader(cluster.record, cluster.directory, user) for user in (USER, ADMINISTRATOR)
            )
            self._environment = RunEnvironment(
                cluster,
                self._programs,
                requests,
                user_requests,
                time.passed_s,
                self._make_request,
                self._cancelled,
            )
            stack.callback(self._programs.stop)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        self._stack.close()

    def run(
        self, timeouts: RunTimeouts, disturbance: Disturbance | None = None, baseline: Baseline | None = None
    ) -> RunOutcome:
        """Run the scenario once, and return how it ended.

        Brief runs use the programs of the run before, if that ended as expected. All others start them.
        """
        if not timeouts.is_brief or (disturbance and disturbance.moment.is_at_start):
            self._programs.stop()
        self._programs.exit_codes, self._programs.events = [], []
        objects = ChangedObjects(self._watch, self._base)
        if not self._programs.are_running:
            self._delete_leases()
        run = Run(self._environment, objects, timeouts, baseline.readiness if baseline else frozenset())
        is_expected, begun_s = False, monotonic()
        try:
            outcome = run.execute(self._scenario, disturbance, baseline)
            is_expected = baseline is not None and not baseline.differences(outcome)
            if baseline and not is_expected and self._scenario.on_unexpected:
                self._scenario.on_unexpected(self._cluster, disturbance, outcome, monotonic() - begun_s)
            return outcome
        finally:
            if not is_expected or (disturbance and disturbance.distorts_watches):
                self._programs.stop()
            rewind.put_back(self._cluster.record, self._certificates, self._before)

    def _delete_leases(self) -> None:
        """Delete the Leases of ended programs. New ones would have to wait until they expire."""
        for key in {change.key for change in self._watch.changes if change.is_new and change.key.startswith("leases/")}:
            _, namespace, name = key.split("/")
            self._request("DELETE", f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}")

    def _make_request(self) -> None:
        """Make a request that the API server and the store must handle."""
        self._request("GET", "/api/v1/namespaces/default")

    def _request(self, method: str, path: str) -> None:
        try:
            self._connection.request(method, path, headers={"User-Agent": "minik8s"})
            self._connection.getresponse().read()
        except (OSError, http.client.HTTPException):
            self._connection.close()  # The next request opens it again.

    def _prepared_programs(self) -> Programs:
        directory = self._cluster.directory
        (directory / "sweep").mkdir()  # The files in `logs` are searched for crashes of components.
        temporary = directory / "sweep/tmp"  # Killed programs leave their files here, which end with the cluster.
        temporary.mkdir()
        programs = []
        for number, command in enumerate(self._scenario.programs):
            path, user = directory / f"sweep/kubeconfig-{number}", f"{USER}:{number}"
            identity = self._certificates.administrator(user)
            kubeconfig.add(path, kubeconfig.entries("sweep", self._cluster.url, identity))
            own = {"KUBECONFIG": str(path), "TMPDIR": str(temporary), VARIABLE: self._mark}
            environment = os.environ | self._scenario.environment | own
            line = [_with_ports(part.replace("{kubeconfig}", str(path))) for part in command]
            programs.append(SweptProgram(line, environment, directory / f"sweep/program-{number}.log", user))
        return Programs(programs)

    def custom_changes(self, documents: Sequence[Document]) -> list[Disturbance]:
        """Return valid changes of the custom resources that users have created, by the schemas in this cluster."""
        found = []
        for key, value in self._base.items():
            if key.startswith("apiextensions.k8s.io/customresourcedefinitions/"):
                definition: Document = msgspec.json.decode(value)
                group, names = definition["spec"]["group"], definition["spec"]["names"]
                for document in documents:
                    served, _, version = document.get("apiVersion", "").partition("/")
                    metadata = document["metadata"]
                    if (served, document["kind"]) == (group, names["kind"]) and "ownerReferences" not in metadata:
                        resource = f"{names['plural']}.{group}"
                        moment = Moment("patch", resource, metadata.get("namespace", ""), metadata["name"], 1)
                        for path, other in changes(document, schema_of(definition, version)):
                            text = f"{'.'.join(path)}={json.dumps(other)}"
                            found.append(Disturbance(CHANGED, moment, text))
        return found


def _with_ports(argument: str) -> str:
    """Replace each `{port}` by a free port."""
    while "{port}" in argument:
        with socket.create_server(("127.0.0.1", 0)) as free:
            argument = argument.replace("{port}", str(free.getsockname()[1]), 1)
    return argument
