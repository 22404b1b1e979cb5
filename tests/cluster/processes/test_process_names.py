"""Any process of the machine can have a name that is not UTF-8, as the kernel cuts names after 15 bytes."""

import signal
import subprocess
from pathlib import Path

from minik8s.cluster.processes.process_identity import find_process
from minik8s.node.runtime.engines.process_records import read_process_identity
from minik8s.node.runtime.engines.stop_signals import is_affected_by_signal


def test_process_whose_name_is_cut_within_a_character_is_found():
    script = "printf 'éééééééé' >/proc/self/comm; echo; read -r _"
    with subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        assert Path(f"/proc/{process.pid}/comm").read_bytes().endswith(b"\xc3\n")
        assert find_process(process.pid)
        assert read_process_identity(Path(f"/proc/{process.pid}/stat"))
        assert is_affected_by_signal(process.pid, signal.SIGTERM)
