"""On other systems than Linux, commands end with one sentence."""

import subprocess
import sys

import pytest

# Windows has none of these modules, so the message must come before any of them is imported.
_ELSEWHERE = """
import sys
sys.platform = sys.argv.pop(1)
sys.modules.update(dict.fromkeys(["fcntl", "resource", "pwd", "grp", "termios", "uvloop", "ctypes"]))
from minik8s.cli.entry import run
run()
"""


@pytest.mark.parametrize(("platform", "way"), [("darwin", "Lima"), ("win32", "wsl --install"), ("aix", "virtual")])
@pytest.mark.parametrize("command", ["up", "kubectl", "doctor"])
def test_unsupported_platform_message_explains_how_to_get_linux(platform: str, way: str, command: str) -> None:
    done = subprocess.run([sys.executable, "-c", _ELSEWHERE, platform, command], capture_output=True, text=True)
    assert done.returncode == 1
    (sentence,) = done.stderr.splitlines()
    assert sentence.startswith("minik8s needs Linux: ")
    assert way in sentence


_ON_ARM = """
import os
os.uname = lambda real=os.uname(): os.uname_result((*real[:4], "aarch64"))
from minik8s.control.apiserver.rest.discovery_documents import VERSION
print(VERSION["platform"], flush=True)
from minik8s.cli.entry import run
run()
"""


@pytest.mark.long
def test_server_and_client_report_the_architecture_of_the_machine() -> None:
    line = [sys.executable, "-c", _ON_ARM, "kubectl", "version", "--client", "-o", "json"]
    server, _, client = subprocess.run(line, capture_output=True, text=True, check=True).stdout.partition("\n")
    assert server == "linux/arm64"
    assert '"platform": "linux/arm64"' in client
