"""Checks that this machine runs Linux. It imports nothing that other systems lack."""

import sys

_WAYS = {
    "darwin": "on macOS, run it in a virtual machine, such as one of Lima (`brew install lima`, then `limactl start`)",
    "win32": "on Windows, run it in WSL 2 (`wsl --install`)",
}


def unsupported_platform_hint() -> str:
    """Returns a sentence on how to get Linux on this machine; "" if it runs Linux."""
    if sys.platform.startswith("linux"):
        return ""
    return f"minik8s needs Linux: {_WAYS.get(sys.platform, 'run it in a virtual machine')}."
