"""Brings a new cluster into the base state of a scenario, and checks the scenario's manifests in it.

An installed operator is started once. What it sets up for itself, such as its certificate, is then part of the base
state, and a program that cannot start ends the sweep before the first run.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from time import monotonic, sleep

from minik8s.install import apply_objects
from minik8s.install.errors import InstallError
from minik8s.install.installation_plan import InstallationPlan, plan_installation
from minik8s.install.manifest_lookup import CRD
from minik8s.install.manifest_rendering import render
from minik8s.install.operator_runner import RunningOperator, run_operators
from minik8s.sweep.observation.changes import ChangedObjects, ChangeLog, RequestLogReader, watch_store
from minik8s.sweep.setup.leases import ProgramLeases
from minik8s.sweep.setup.program import READY_S
from minik8s.sweep.setup.scenario import Scenario, namespace_flags
from minik8s.testing.cluster_handle import ClusterHandle, KubectlError
from minik8s.testing.exit_guard import VARIABLE, kill_at_exit

_POLL_EVERY_S, _IDLE_S, _CHANGING_S = 0.1, 1.5, 15.0
_INVALID = re.compile(r" is invalid|strict decoding error|error validating|cannot be handled as")
_UNKNOWN = re.compile(r"no matches for kind|failed calling webhook")
"""Errors that are final once the operator runs. Others may depend on objects that a dry run does not create."""


def prepare(cluster: ClusterHandle, scenario: Scenario) -> None:
    """Apply what a scenario needs before its programs start. Raises InstallError, KubectlError."""
    for path in scenario.crds:
        cluster.install_crds(path)
    if installation := scenario.installation:
        apply_objects.install(cluster, installation, scenario.report, lambda: _apply_given_manifests(cluster, scenario))
    else:
        _apply_given_manifests(cluster, scenario)
    if installation and installation.containers:
        _start_programs_once(cluster, scenario, installation)
    else:
        _check_manifests(cluster, scenario, is_running=False)


def _apply_given_manifests(cluster: ClusterHandle, scenario: Scenario) -> None:
    for path in scenario.given:
        documents = render(path, namespace=scenario.namespace)
        apply_objects.apply(cluster, [each for each in documents if each["kind"] == CRD], scenario.namespace)
        if others := [each for each in documents if each["kind"] != CRD]:
            try:
                cluster.kubectl(
                    "apply", *namespace_flags(scenario.namespace), "-f", "-", stdin=apply_objects.kubectl_input(others)
                )
            except KubectlError as error:
                raise InstallError(f"cannot apply {path}: {_kubectl_message(error, path)}") from error
        if (
            scenario.engine == "fake"
            and not scenario.installation
            and (skipped := plan_installation(documents, []).unserved)
        ):
            scenario.report(
                f"simulated pods serve no webhooks, so those of the Service {', '.join(skipped)} are skipped. "
                f"To let the program serve them, use --install {path} instead of --given"
            )


def _start_programs_once(cluster: ClusterHandle, scenario: Scenario, installation: InstallationPlan) -> None:
    requests = RequestLogReader(cluster.record, cluster.directory, scenario.program_username_prefix)
    with watch_store(cluster.record, cluster.directory) as watch:
        with (
            kill_at_exit() as mark,
            run_operators(cluster, installation, scenario.environment | {VARIABLE: mark}) as operators,
        ):
            _wait_until_idle(operators, watch, requests)
            _check_manifests(cluster, scenario, is_running=True)
        ProgramLeases(watch, apply_objects.admin_client(cluster)).delete()


def _wait_until_idle(operators: Sequence[RunningOperator], watch: ChangeLog, requests: RequestLogReader) -> None:
    """Wait until the programs have made requests, and then neither start watches nor change objects."""
    objects, silent = ChangedObjects(watch, {}), {operator.container.user for operator in operators}
    deadline_s, changed_s = monotonic() + READY_S, monotonic()
    while monotonic() < deadline_s and (silent or monotonic() - changed_s < _IDLE_S):
        sleep(_POLL_EVERY_S)
        new = requests.new_requests()
        silent -= {request.user for request in new}
        if objects.new_changes() or any(request.verb in ("list", "watch") for request in new):
            changed_s = monotonic()
        if not silent:  # Changes that never end are left to the undisturbed runs.
            deadline_s = min(deadline_s, monotonic() + _CHANGING_S)
        for operator in operators:
            operator.check_crash_loop()


def _check_manifests(cluster: ClusterHandle, scenario: Scenario, *, is_running: bool) -> None:
    """Raise InstallError if the cluster refuses a manifest of the steps in a dry run."""
    has_definitions = False
    for path in scenario.manifests:
        documents = render(path, namespace=scenario.namespace)
        has_definitions = has_definitions or any(each["kind"] == CRD for each in documents)
        try:
            line = ("apply", "--dry-run=server", *namespace_flags(scenario.namespace), "-f", "-")
            cluster.kubectl(*line, stdin=apply_objects.kubectl_input(documents))
        except KubectlError as error:
            if _INVALID.search(str(error)) or (is_running and not has_definitions and _UNKNOWN.search(str(error))):
                raise InstallError(f"the cluster refuses {path}: {_kubectl_message(error, path)}") from error


def _kubectl_message(error: KubectlError, path: Path) -> str:
    """Return the message of kubectl without its command line."""
    return str(error).partition(" -f -: ")[2].replace("STDIN", str(path))
