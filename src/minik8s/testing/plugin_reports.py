"""The part of the pytest plugin that completes the reports of tests, and the summary of a run.

A failure gets the state of its namespace and an HTML page, and loses the values of Secrets.
"""

from __future__ import annotations  # Otherwise pytest would load the types of annotations in every run.

import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import chain
from types import LazyImportType
from typing import Any
lazy from pathlib import Path

import pytest

from minik8s.testing.plugin_isolation import take_refusals
lazy from minik8s.api.redaction import Redactor
lazy from minik8s.testing import notices, request_process
lazy from minik8s.testing.fault_injection import FaultInjection
lazy from minik8s.testing.html_report import file_name
lazy from minik8s.testing.report import redact_in_place
lazy from minik8s.tools.timeline.secret_collection import digest_salt, new_redactor

# What this keeps in the stash of a test.
TEST_NAMESPACE: pytest.StashKey[tuple[FaultInjection, str]] = pytest.StashKey()  # with its cluster
_REDACTOR: pytest.StashKey[Redactor] = pytest.StashKey()

# What it keeps in the stash of the configuration.
CLUSTER: pytest.StashKey[FaultInjection] = pytest.StashKey()  # of the fixture `minik8s`
_STARTED_S: pytest.StashKey[float] = pytest.StashKey()  # when the running test began
_SEEN_EVENTS: pytest.StashKey[set[str]] = pytest.StashKey()  # the UIDs of the warnings that were reported
_NOTICES: pytest.StashKey[dict[str, str]] = pytest.StashKey()

_OWN_CLUSTERS_MODULE = "minik8s.testing.own_clusters"
_WORKER_NOTICES = "minik8s_notices"
"""The key under which pytest-xdist's workers send their notices back, when they end."""
_IGNORED_ANNOTATION = "minik8s_ignored_annotation"
_SUMMARIES = {_IGNORED_ANNOTATION: "annotations without effect"}


def __dir__() -> list[str]:
    """Leave out the lazy imports. pytest reads every name of a plugin, and would load them all."""
    return [name for name, value in globals().items() if not isinstance(value, LazyImportType)]


def pytest_configure(config: pytest.Config) -> None:
    """Collect notices for the summary."""
    stack = ExitStack()
    config.add_cleanup(stack.close)
    config.stash[_NOTICES] = stack.enter_context(notices.collect())
    if hasattr(config, "workeroutput"):
        config.workeroutput[_WORKER_NOTICES] = config.stash[_NOTICES]


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any) -> None:
    """Take over the notices of a worker of pytest-xdist. One that has crashed has no output."""
    output = getattr(node, "workeroutput", {})
    node.config.stash[_NOTICES].update(output.get(_WORKER_NOTICES, {}))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Record when a test starts, for its HTML page, and forget the Secrets of earlier tests."""
    item.config.stash[_STARTED_S] = time.time()
    if own_clusters := sys.modules.get(_OWN_CLUSTERS_MODULE):
        own_clusters.left_secrets.clear()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> Iterator[None]:
    """Complete the report of a test: with warnings, refused connections, and diagnostics of a failure."""
    cluster = (getattr(item, "funcargs", None) or {}).get("minik8s")
    if not hasattr(cluster, "record"):  # A project may have a fixture of its own with this name.
        cluster = None
    _record_ineffective_requests(item, call.when, cluster)

    outcome = yield
    report = outcome.get_result()  # type: ignore[attr-defined]
    if refusals := take_refusals(item.config):
        _fail_report(report, refusals)
    if call.when == "call" and report.failed and TEST_NAMESPACE in item.stash:
        namespace_cluster, namespace = item.stash[TEST_NAMESPACE]
        description = _describe(item.config, namespace_cluster, namespace)
        report.sections.append((f"minik8s namespace {namespace}", description))

    if cluster and report.failed and call.excinfo and (directory := item.config.getoption("--minik8s-report")):
        report.sections.append(("minik8s report", _write_page(directory, item, call.excinfo.exconly(), cluster)))
    if not item.config.getoption("--minik8s-show-secrets"):
        _hide_secrets(item, report, cluster)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Name what the tests asked for in vain. A warning would fail the tests of projects that make warnings errors."""
    if notices := terminalreporter.config.stash.get(_NOTICES, None):
        terminalreporter.section("minik8s: limits of the engine", yellow=True)
        terminalreporter.line("\n".join(notices.values()))
    for kind, title in _SUMMARIES.items():
        lines = []
        for report in chain.from_iterable(terminalreporter.stats.values()):
            if isinstance(report, pytest.TestReport) and report.when == "teardown":
                lines += [f"{report.nodeid}: {text}" for name, text in report.user_properties if name == kind]
        if lines:
            terminalreporter.section(f"minik8s: {title}", yellow=True)
            terminalreporter.line("\n".join(lines))


def begin_reports(config: pytest.Config, cluster: FaultInjection) -> None:
    """Report on the session's cluster, which has just become ready."""
    config.stash[CLUSTER] = cluster
    _new_annotation_warnings(config, cluster)  # Those of earlier runs are not about these tests.
    config.stash[_STARTED_S] = time.time()  # The page of the first test begins now.


def _record_ineffective_requests(item: pytest.Item, phase: str, cluster: FaultInjection | None) -> None:
    """Record the annotations that simulated nodes have ignored, for the summary."""
    if phase == "call" and cluster:
        item.user_properties += [(_IGNORED_ANNOTATION, line) for line in _new_annotation_warnings(item.config, cluster)]


def _fail_report(report: pytest.TestReport, refusals: list[str]) -> None:
    """Make refused connections the failure, also if the code under test has caught their exceptions."""
    messages = [*refusals, report.longreprtext] if report.failed else refusals
    report.longrepr = "\n\n".join(messages)
    report.outcome = "failed"
    vars(report).pop("wasxfail", None)


def _new_annotation_warnings(config: pytest.Config, cluster: FaultInjection) -> list[str]:
    """Return the warnings of simulated nodes about annotations that were not returned before."""
    if cluster.record.engine != "fake":
        return []
    reported = config.stash.setdefault(_SEEN_EVENTS, set())
    try:
        lines = request_process.call("annotation_warnings", cluster)
    except Exception:  # An exception in a hook would end the whole run, here and below.
        return []
    warnings = {uid: line for uid, line in lines.items() if uid not in reported}
    reported.update(warnings)
    return list(warnings.values())


def _describe(config: pytest.Config, cluster: FaultInjection, namespace: str) -> str:
    try:
        if cluster is not config.stash.get(CLUSTER, None):
            return cluster.describe(namespace)
        return str(request_process.call("describe", cluster, digest_salt.hex(), namespace))
    except Exception as failure:
        return f"the namespace cannot be described: {failure}"


def _hide_secrets(item: pytest.Item, report: pytest.TestReport, cluster: FaultInjection | None) -> None:
    """Hide them in the report of a failure, and in that of the teardown, from which JUnit files take the output."""
    own_clusters = sys.modules.get(_OWN_CLUSTERS_MODULE)
    running, left_secrets = (own_clusters.running, own_clusters.left_secrets) if own_clusters else ([], [])
    clusters = running if cluster is None or cluster in running else [cluster, *running]
    if report.failed and (clusters or left_secrets) and _REDACTOR not in item.stash:
        for problem in _create_redactor(item, clusters):
            report.sections.append(("minik8s", f"the values of Secrets are not hidden: {problem}"))
    if redactor := item.stash.get(_REDACTOR, None):
        redactor.remember_secret_values(left_secrets)
        report.longrepr = redact_in_place(report.longrepr, redactor)
        report.sections = [(title, redactor.redact_text(text)) for title, text in report.sections]


def _create_redactor(item: pytest.Item, clusters: list[FaultInjection]) -> list[Exception]:
    """Give a test a redactor that knows the Secrets of these clusters. Returns what went wrong."""
    try:
        item.stash[_REDACTOR] = new_redactor()
    except Exception as failure:  # Its import fails, for example, while a test has replaced modules.
        return [failure]
    failures = []
    for cluster in clusters:
        try:
            item.stash[_REDACTOR].remember_secret_values(request_process.call("read_secrets", cluster))
        except Exception as failure:
            failures.append(failure)
    return failures


def _write_page(directory: str, item: pytest.Item, error: str, cluster: FaultInjection) -> str:
    """Write the HTML page of a failed test. Returns its path, or why there is none: the report must not raise."""
    try:
        file = Path(directory) / file_name(item.nodeid)
        page = (str(file.absolute()), item.nodeid, error, item.config.stash[_STARTED_S])
        request_process.call(
            "write_page", cluster, digest_salt.hex(), *page, item.config.getoption("--minik8s-show-secrets")
        )
    except Exception as failure:
        return f"no page: {failure}"
    return str(file)
