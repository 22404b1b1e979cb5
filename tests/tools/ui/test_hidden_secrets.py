"""A marked value of a Secret, which an operator has copied everywhere, is in no output unless the user asks for it."""

import base64
import json
import os
import subprocess
import sys
import urllib.error
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.testing.cluster import Cluster
from minik8s.testing.html_report import write_report
from minik8s.tools.timeline.secret_collection import read_secrets
from tests.helpers.waiting import wait_until
from tests.tools.ui.serving import place_of, read

pytestmark = pytest.mark.long

VALUE, REPLACED = "marked-4711-value", "marked-0815-replaced"
FORMS = [form for value in (VALUE, REPLACED) for form in (value, base64.b64encode(value.encode()).decode())]
COPIES = " ".join(FORMS)
FAILING_TEST = """
def test_it(minik8s, namespace):
    copy = minik8s.kubectl("get", "configmap", "copy", "-n", "marked", "-o", "jsonpath={.data.copy}")
    print("the operator logs", copy)
    assert copy == "something else"
"""


def assert_hidden(output: str) -> None:
    assert "hidden: " in output
    assert [form for form in FORMS if form[:14] in output] == []


@pytest.fixture(scope="module")
def marked(cluster: Cluster) -> Iterator[Cluster]:
    """The cluster, with the Secret `login` in the namespace `marked`, and copies of its present and former value."""
    cluster.kubectl("create", "namespace", "marked")
    cluster.kubectl("create", "secret", "generic", "login", f"--from-literal=password={REPLACED}", "-n", "marked")
    cluster.kubectl("patch", "secret", "login", "-p", json.dumps({"stringData": {"password": VALUE}}), "-n", "marked")
    cluster.kubectl("annotate", "secret", "login", f"copy={COPIES}", f"short={VALUE}", "-n", "marked")
    cluster.kubectl("create", "configmap", "copy", f"--from-literal=copy={COPIES}", "-n", "marked")
    cluster.kubectl("label", "configmap", "copy", f"copy={VALUE}", "-n", "marked")
    wait_until(lambda: cluster.kubectl("get", "serviceaccounts", "-o", "name", "-n", "marked"))
    cluster.kubectl("run", "app", f"--image={VALUE}", f"--env=COPY={COPIES}", "-n", "marked")
    cluster.wait("pod/app", "Ready", namespace="marked")
    about = {"apiVersion": "v1", "kind": "ConfigMap", "name": "copy", "namespace": "marked"}
    event = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "copy", "namespace": "marked"}}
    event |= {"involvedObject": about, "type": "Warning", "reason": "LoginFailed", "message": COPIES}
    cluster.kubectl("create", "-f", "-", stdin=json.dumps(event))
    yield cluster
    cluster.kubectl("delete", "pod", "app", "--wait=false", "-n", "marked")


def history(cluster: Cluster, *words: str) -> str:
    result = CliRunner().invoke(main, ["history", *words, "-n", "marked", *place_of(cluster)], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.output


@pytest.mark.parametrize("words", ["configmap/copy", "pod/app", "event/copy"])
def test_history_command_hides_secret_values_copied_to_other_objects(marked: Cluster, words: str) -> None:
    assert not any(form in history(marked, words) for form in FORMS)


def test_history_command_prints_secret_values_only_on_explicit_request(marked: Cluster) -> None:
    assert not any(form in history(marked, "secret/login") for form in FORMS)
    assert FORMS[1] in history(marked, "secret/login", "-o", "yaml")
    assert VALUE in history(marked, "configmap/copy", "--show-secrets")


@pytest.mark.parametrize("flags", ["--at 0s", "-o json"])
def test_history_command_prints_whole_objects_unchanged(marked: Cluster, flags: str) -> None:
    output = history(marked, "configmap/copy", *flags.split())
    assert VALUE in output and "hidden" not in output


@pytest.mark.parametrize("words", ["status", "requests --user-agent *kubectl*", "why -n marked pod/app -o json"])
def test_other_cli_commands_print_no_copied_secret_values(marked: Cluster, words: str) -> None:
    place = ["--kubeconfig", marked.kubeconfig] if words.startswith("why") else place_of(marked)
    output = CliRunner().invoke(main, [*words.split(), *place], catch_exceptions=False).stdout
    assert "node-0" in output or "marked" in output or "app" in output
    assert not any(form in output for form in FORMS)


def test_reading_secrets_of_a_deleted_cluster_returns_nothing_and_creates_no_files(
    marked: Cluster, tmp_path: Path
) -> None:
    assert read_secrets(marked.record, tmp_path / "deleted") == []
    assert not (tmp_path / "deleted").exists()


def test_html_report_and_namespace_description_hide_copied_secret_values(marked: Cluster, tmp_path: Path) -> None:
    write_report(tmp_path / "page.html", marked.record, marked.directory, title=VALUE, summary=COPIES)
    assert_hidden((tmp_path / "page.html").read_text())
    assert_hidden(marked.describe("marked"))


def test_page_has_the_values_of_config_maps_unless_the_cluster_is_a_copy(marked: Cluster, tmp_path: Path) -> None:
    marked.kubectl("create", "configmap", "settings", "--from-literal=password=made-up-1234", "-n", "marked")
    for is_copy in (False, True):
        record = msgspec.structs.replace(marked.record, is_copy=is_copy)
        write_report(tmp_path / "page.html", record, marked.directory, title="test")
        assert ("made-up-1234" in (tmp_path / "page.html").read_text()) != is_copy


def test_live_timeline_hides_copied_secret_values(url: str, marked: Cluster) -> None:
    assert_hidden(wait_until(lambda: "LoginFailed" in (timeline := read(url, "timeline")) and timeline))


def test_logs_route_rejects_path_injection_with_400(url: str, marked: Cluster) -> None:
    with pytest.raises(urllib.error.HTTPError, match="400"):
        read(url, "logs", "namespace=marked%252Fsecrets%252Flogin%3F&name=app")


def test_failed_test_report_hides_copied_secret_values(marked: Cluster, tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(FAILING_TEST)
    (tmp_path / "minik8s").mkdir()
    (tmp_path / "minik8s" / marked.directory.name).symlink_to(marked.directory)
    line = [sys.executable, "-m", "pytest", "--showlocals", f"--minik8s-use={marked.directory.name}"]
    line += ["--minik8s-report=pages", "--junitxml=junit.xml", "-o", "junit_logging=all"]
    environment = os.environ | {"XDG_DATA_HOME": str(tmp_path)}
    done = subprocess.run(line, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=300)
    assert "1 failed" in done.stdout, done.stdout
    (page,) = (tmp_path / "pages").iterdir()
    for output in (done.stdout, (tmp_path / "junit.xml").read_text(), page.read_text()):
        assert_hidden(output)
