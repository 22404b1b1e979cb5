"""The first process of a pod starts cheaply, as every pod has one."""

import subprocess

import pytest

from minik8s.kit.process.python_command import PYTHON


@pytest.mark.parametrize("module", ["minik8s.kit.rootless.run_as_namespace_root", "minik8s.kit.rootless.pod"])
def test_start_of_a_pod_imports_no_large_library(module: str) -> None:
    program = f"import sys; before = set(sys.modules); import {module}; print(*set(sys.modules) - before)"
    imported = set(subprocess.check_output([*PYTHON, "-c", program], text=True).split())
    assert module in imported
    assert imported & {"asyncio", "logging", "msgspec", "subprocess", "tempfile"} == set()
