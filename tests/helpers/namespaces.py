"""Skips the tests of images and volumes on a machine without user namespaces, such as stock Ubuntu."""

import subprocess

import pytest

from minik8s.kit.process.python_command import BARE_PYTHON
from minik8s.node.runtime.engines.rootless_images import trial

needs_user_namespaces = pytest.mark.skipif(
    subprocess.run([*BARE_PYTHON, trial.__file__], capture_output=True).returncode != 0,
    reason="needs user namespaces: `minik8s doctor` says how to allow them",
)
