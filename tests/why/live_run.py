"""Runs the broken manifests on a running cluster, and records the objects for `test_recorded`.

python -m tests.why.live_run KUBECONFIG [CASE …]

The cluster is one of `minik8s up`, with engine `process` and two nodes. For each case this applies the manifests, waits
until `minik8s why` names the cause, runs the second line in a shell, and waits until the object works.
"""

import contextlib
import json
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import msgspec

from minik8s.cli import why
from minik8s.kubectl.connection.command_line import parse
from minik8s.kubectl.connection.errors import CommandError, StatusFailure
from minik8s.kubectl.connection.session import GLOBAL_FLAGS, CommandContext
from minik8s.why import reading
from minik8s.why.diagnosis import Diagnosis
from minik8s.why.permissions import UserAction
from tests.why.broken_manifests import CASES, Case

RECORDED = Path(__file__).parent / "recorded"
WITHIN_S = 500
ALONE = ("taint", "cordoned")  # They change nodes.
ONLY_NAMED = ("pull-policy",)  # The command is right, but the registry has no image.
Objects = dict[Any, Any]


class Registry(BaseHTTPRequestHandler):
    """A registry without any image."""

    def do_GET(self) -> None:
        body = b'{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}'
        self.send_response(200 if self.path == "/v2/" else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body if self.command == "GET" else b"")

    do_HEAD = do_GET

    def log_message(self, format: str, *args: object) -> None:
        pass


@contextlib.contextmanager
def ports() -> Iterator[dict[str, str]]:
    """The ports of a registry and of a closed socket, by their names in manifests."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # not listening
        yield {"REGISTRY": str(server.server_port), "CLOSED": str(closed.getsockname()[1])}
    server.shutdown()


class Run:
    """One case on the cluster."""

    def __init__(self, case: Case, kubeconfig: str, replacements: dict[str, str]) -> None:
        self.case, self.namespace = case, f"why-{case.name}"
        self.texts = {"NS": self.namespace, **replacements}
        _, flags = parse(GLOBAL_FLAGS, [f"--kubeconfig={kubeconfig}", f"--namespace={self.namespace}"])
        self.kubectl, self.objects, self.environment = CommandContext(flags), Objects(), {"KUBECONFIG": kubeconfig}
        self.first = self.second = self.state = ""
        self.action: UserAction | None = None
        self.is_answered = False

    def __str__(self) -> str:
        return f"{self.case.name} | {self.first} | {self.second} | {self.state}"

    def filled(self, text: str) -> str:
        for name, value in self.texts.items():
            text = text.replace(name, value)
        return text

    def shell(self, line: str, stdin: str = "") -> str:
        environment = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOME": "/nonexistent", **self.environment}
        done = subprocess.run(["sh", "-c", line], input=stdin, text=True, capture_output=True, env=environment)
        return "" if done.returncode == 0 else f"{line}\n{done.stdout}{done.stderr}"

    def begin(self) -> None:
        errors = self.shell(f"kubectl create namespace {self.namespace}")
        if self.case.manifests:
            errors += self.shell(f"kubectl -n {self.namespace} apply -f -", self.filled(self.case.manifests))
        for step in self.case.steps:
            errors += self.shell(self.filled(step))
        if errors:
            print(self.case.name, errors, flush=True)

    def ask(self) -> Diagnosis:
        words, self.objects = self.filled(self.case.question).split(), {}
        if words[0] == "--as":
            self.action = why.requested_action(self.kubectl, tuple(words[2:]), words[1], (), is_everywhere=False)
            return reading.why_denied(self.kubectl, self.action, self.objects)
        kind, name = words[0].split("/")
        return reading.why_object(self.kubectl, kind, name, self.objects)

    def is_named(self) -> bool:
        try:
            found = self.ask()
        except (StatusFailure, CommandError) as error:
            self.first = f"{type(error).__name__}: {error}"
            return False
        self.first, self.second = why.as_text(found, []).splitlines()[:2]
        return self.filled(self.case.cause) in self.first

    def is_fixed(self) -> bool:
        """Whether the object works, by its own status rather than by `why`."""
        kind, _, name = self.filled(self.case.question).partition("/")
        if kind.startswith("--as"):
            return self.ask().is_healthy
        resource = self.kubectl.discovery.find(kind)
        path = resource.path(self.namespace if resource.is_namespaced else "", name)
        try:
            document = self.kubectl.rest.get(path)
        except StatusFailure as failure:
            return failure.reason == "NotFound"
        spec, status = document.get("spec") or {}, document.get("status") or {}
        if document["metadata"].get("deletionTimestamp"):
            return False
        if resource.plural == "deployments":
            pods = self.kubectl.rest.get(f"/api/v1/namespaces/{self.namespace}/pods")["items"]
            is_seen = status.get("observedGeneration") == document["metadata"]["generation"]
            counts = {status.get(field, 0) for field in ("updatedReplicas", "readyReplicas", "replicas")}
            return is_seen and counts == {spec["replicas"]} and len(pods) >= spec["replicas"]
        if resource.plural == "statefulsets":
            return status.get("readyReplicas") == spec["replicas"]
        if resource.plural == "daemonsets":
            return status.get("numberReady") == status.get("updatedNumberScheduled") == 2
        if resource.plural == "jobs":
            return status.get("succeeded") == 1
        if resource.plural == "services":
            slices = self.kubectl.rest.get(f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace}/endpointslices")
            return any(
                end["conditions"].get("ready") and one.get("ports")
                for one in slices["items"]
                for end in one.get("endpoints") or ()
            )
        if resource.plural == "persistentvolumeclaims":
            return status.get("phase") == "Bound" or self.ask().is_healthy
        if resource.plural == "poddisruptionbudgets":
            return bool(status.get("disruptionsAllowed"))
        if resource.plural == "horizontalpodautoscalers":
            found = {one["type"]: one["status"] for one in status.get("conditions") or ()}
            return found.get("ScalingActive") == "True"
        return self.ask().is_healthy

    def record(self) -> None:
        """Writes the objects that the answer was based on, without those of other cases."""
        RECORDED.mkdir(exist_ok=True)
        objects = [
            [*key, None if found is None else [slim(one) for one in found if self.is_own(one)]]
            for key, found in self.objects.items()
        ]
        answer = {"first": self.first, "second": self.second, "objects": objects}
        if self.action:
            answer["action"] = msgspec.to_builtins(self.action)
        (RECORDED / f"{self.case.name}.json").write_text(json.dumps(answer, separators=(",", ":")) + "\n")

    def is_own(self, document: dict[str, Any]) -> bool:
        metadata = document["metadata"]
        if document.get("kind", "").startswith("ClusterRole") and metadata["name"].startswith("system:"):
            return False  # There are many, and none concerns a case.
        place = metadata.get("namespace") or (metadata["name"] if document.get("kind") == "Namespace" else "")
        return not place.startswith("why-") or place == self.namespace


def slim(document: dict[str, Any]) -> dict[str, Any]:
    """An object without what answers do not need."""
    metadata = {key: value for key, value in document["metadata"].items() if key != "managedFields"}
    notes = {key: note for key, note in (metadata.pop("annotations", None) or {}).items() if "last-applied" not in key}
    return document | {"metadata": metadata | ({"annotations": notes} if notes else {})}


def play(runs: list[Run], *, records: bool = True) -> None:
    """Runs some cases at once, and prints a line for each that ends. `records`: replace their recorded objects."""
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(Run.begin, runs))
    left, end = list(runs), time.monotonic() + WITHIN_S
    while left and time.monotonic() < end:
        for run in list(left):
            if not run.is_answered:
                if run.is_named():
                    if records:
                        run.record()
                    run.is_answered, run.state = True, run.shell(run.second) or "fixed"
                    run.state = "named" if run.case.name in ONLY_NAMED else run.state
            elif run.state != "fixed" or run.is_fixed():
                left.remove(run)
                print(run, flush=True)
                run.shell(f"kubectl delete namespace {run.namespace} --wait=false")
        time.sleep(2)
    for run in left:
        run.state = f"not {'fixed' if run.is_answered else 'named'}"
        print(run, flush=True)


def main(kubeconfig: str, *names: str) -> None:
    cases = [case for case in CASES if not names or case.name in names]
    with ports() as replacements:
        runs = [Run(case, kubeconfig, replacements) for case in cases]
        play([run for run in runs if run.case.name not in ALONE])
        for run in runs:
            if run.case.name in ALONE:
                play([run])


if __name__ == "__main__":
    main(*sys.argv[1:])
