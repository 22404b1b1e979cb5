"""Checks that this machine runs Linux, and names its architecture. It imports nothing that other systems lack."""

import os
import sys

_WAYS = {
    "darwin": "on macOS, run it in a virtual machine, such as one of Lima (`brew install lima`, then `limactl start`)",
    "win32": "on Windows, run it in WSL 2 (`wsl --install`)",
}
# Go's names of architectures, by those of the kernel, where they differ.
_GO_ARCHITECTURES = {
    "x86_64": "amd64",
    "aarch64": "arm64",
    "armv6l": "arm",
    "armv7l": "arm",
    "armv8l": "arm",
    "i686": "386",
    "loongarch64": "loong64",
}


def unsupported_platform_hint() -> str:
    """Returns a sentence on how to get Linux on this machine; "" if it runs Linux."""
    if sys.platform.startswith("linux"):
        return ""
    return f"minik8s needs Linux: {_WAYS.get(sys.platform, 'run it in a virtual machine')}."


def machine_architecture() -> str:
    """Returns the architecture of this machine as Kubernetes writes it, such as "amd64" or "arm64"."""
    machine = os.uname().machine
    return _GO_ARCHITECTURES.get(machine, machine)
