"""The listeners of a container are read from /proc."""

import subprocess
import sys
from pathlib import Path

from minik8s.node.runtime.container_listeners import read_listeners
from minik8s.node.runtime.engines.process_records import write_process_identity
from tests.helpers.main_thread import after_main_thread


def test_listener_of_a_program_whose_main_thread_has_ended_is_found(tmp_path: Path) -> None:
    serve = "import socket; server = socket.create_server(('127.0.0.1', 0)); print(server.getsockname()[1], flush=True)"
    program = [sys.executable, "-Sc", after_main_thread(f"{serve}; os.read(0, 1); os._exit(0)")]
    with subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        write_process_identity(tmp_path / "pid", Path(f"/proc/{process.pid}/stat").read_bytes())
        port = int(process.stdout.readline())
        assert read_listeners(tmp_path) == [{"ip": "127.0.0.1", "port": port, "isOwn": True}]
