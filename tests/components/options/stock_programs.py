"""The flags in the help of upstream's programs, recorded in stock_flags.txt.

`python -m tests.components.options.stock_programs` records them again from the programs on PATH.
"""

import re
import subprocess
from pathlib import Path

RECORDING = Path(__file__).with_name("stock_flags.txt")
PROGRAMS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-proxy", "kube-scheduler", "kubelet")
# Builds from OpenShift's copy of the source have these, too.
_NOT_UPSTREAM = {
    "max-housekeeping-interval",
    "send-retry-after-while-not-ready-once",
    "unsupported-kube-api-over-localhost",
}


def _output(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60).stdout


def version_of(program: str) -> str:
    return re.findall(r"\d+\.\d+\.\d+", _output(program, "--version"))[0]


def flags_of(program: str) -> set[str]:
    """Returns the long names, without dashes."""
    pattern = r"(?m)^  --?([a-z][\w-]+)" if program == "etcd" else r"(?m)^ {2,6}(?:-\w, )?--([\w-]+)"
    return set(re.findall(pattern, _output(program, "--help"))) - {"help"} - _NOT_UPSTREAM


def recorded_flags() -> dict[str, set[str]]:
    lines = (line.split() for line in RECORDING.read_text().splitlines())
    return {program: set(flags) for program, _version, *flags in lines}


if __name__ == "__main__":
    RECORDING.write_text(
        "".join(f"{name} {version_of(name)} {' '.join(sorted(flags_of(name)))}\n" for name in PROGRAMS)
    )
