"""The fixtures work beside the mocks of a test, and behind a proxy."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.testing.user_project import run_pytest


@pytest.mark.long
def test_requests_of_the_plugin_pass_all_mocks_and_never_end_the_run(mock, tmp_path: Path) -> None:
    source = Path(__file__).with_name("mocking_user_tests.py").read_text()
    arguments = ["--minik8s-isolate", "--minik8s-report=pages", "--tb=short", "-p", "pytest_asyncio.plugin"]
    arguments += ["-p", "xdist.plugin", "-n1", "-p", "pytest_socket", "--allow-hosts=127.0.0.1"]
    proxy = f"http://127.0.0.1:{mock.server_port}"
    output = run_pytest(tmp_path, source, *arguments, HTTP_PROXY=proxy, HTTPS_PROXY=proxy)
    assert "2 failed, 6 passed" in output
    assert "ERROR" not in output
    assert "no events, and all 0 pods are ready" in output
    assert "Xq7-hidden-93kd" not in output
    assert "the namespace cannot be described: the code under test must work offline" in output
    assert [page.name for page in (tmp_path / "pages").iterdir()] == ["test_user.py-test_fails_with_a_report.html"]
    assert mock.lines == []


FREEZING = """
import sys, freezegun, msgspec
from lightkube.models.core_v1 import Pod
import minik8s.testing.cluster, minik8s.testing.plugin

count = 0
while count != (count := len(sys.modules)):  # Each time, freezegun resolves the lazy imports of all loaded modules.
    with freezegun.freeze_time("2050-01-01"):
        pass
time = "2001-02-03T04:05:06Z"
condition = {"type": "Ready", "status": "True", "lastProbeTime": time}
text = msgspec.json.encode({"metadata": {"creationTimestamp": time}, "status": {"conditions": [condition]}})
print(msgspec.json.decode(text, type=Pod).status.conditions[0].lastProbeTime.year)
"""


def test_lightkube_still_reads_times_after_freezegun_has_imported_our_modules() -> None:
    done = subprocess.run([sys.executable, "-c", FREEZING], capture_output=True, text=True)
    assert done.stdout == "2001\n", done.stderr
