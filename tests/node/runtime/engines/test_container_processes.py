"""A container's processes are found, wherever they have gone."""

import subprocess

from minik8s.node.runtime.engines.container_processes import MARK, list_container_processes
from tests.helpers.waiting import wait_until


def test_escaped_process_is_found_by_its_marker_variable_in_a_large_environment(tmp_path):
    variables = {f"A{number}": "x" * 1000 for number in range(40)} | {MARK: str(tmp_path)}
    with subprocess.Popen(["/bin/sleep", "60"], env=variables, start_new_session=True) as process:
        try:
            # Directly after its exec, a process has no environment.
            programs = {str(tmp_path): None}
            (found,) = wait_until(lambda: list(list_container_processes(programs)))
            assert (found.pid, found.home) == (process.pid, str(tmp_path))
        finally:
            process.kill()
