"""Runs the commands of the README and of the tour as a reader types them."""

import re
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.e2e.harness import ROOT, strays
from tests.helpers.waiting import wait_until

_ENDLESS = {
    " -f deployment": "Serving HTTP",
    "port-forward": "Forwarding from 127.0.0.1:",
    "minik8s ui": "http://127.0.0.1:",
}
"""Commands that do not end by themselves, and the output that shows that they work."""


def commands(heading: str, page: str = "README.md") -> list[str]:
    """The lines of the first block of code below a heading, without their comments."""
    block = re.search(rf"^## {heading}$.*?```\n(.*?)```", (ROOT / page).read_text(), re.S | re.M)
    assert block, f"{page} has no section «{heading}» with commands"
    return [line.split("  #")[0].strip() for line in block[1].replace("\\\n", "").splitlines()]


def run_tour(home: Path, path: str, engine: str = "process", prefix: Sequence[str] = ()) -> None:
    """Runs docs/quickstart.md with this HOME and PATH, which has `minik8s` and `kubectl`, and no clone."""
    environment = {"HOME": str(home), "PATH": path}
    outputs: list[str] = []

    def succeeds(line: str) -> bool:
        code, output = _run(f"{line} --engine {engine}" if line == "minik8s up" else line, environment, prefix)
        outputs.append(f"$ {line}\n{output}")
        return code == 0

    try:
        for line in commands("Sixty seconds", "docs/quickstart.md"):
            if line.startswith(("curl", "minik8s status")):
                # A reader tries again: an address is assigned after a moment, and a killed member restarts.
                wait_until(lambda line=line: succeeds(line), lambda: "".join(outputs))
            else:
                assert succeeds(line), "".join(outputs)
    finally:
        _run("minik8s down --delete", environment, prefix)
    transcript = "".join(outputs)
    assert re.search(r"^POD_IP=(127|10)\.", transcript, re.M), f"exec ran in no pod:\n{transcript}"
    assert "Hello from web-" in transcript, f"curl got no response from a pod:\n{transcript}"
    assert not strays(home)


def _run(line: str, environment: Mapping[str, str], prefix: Sequence[str]) -> tuple[int, str]:
    """The exit code and output of a command. An endless one is ended once it has printed what it should."""
    expected = next((output for part, output in _ENDLESS.items() if part in line), None)
    command = [*prefix, "timeout", "300", "bash", "-c", line]
    with subprocess.Popen(
        command, env=environment, cwd=environment["HOME"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        assert process.stdout
        output = ""
        for row in process.stdout:
            output += row
            if expected and expected in row:
                process.terminate()
                return 0, output
    return 1 if expected else process.returncode, output
