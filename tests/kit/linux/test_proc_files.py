"""The parsers of /proc agree with what the system calls say."""

import os
import socket
import subprocess
import sys
from ipaddress import ip_address
from pathlib import Path

from minik8s.kit.linux.proc_files import ProcessStat, read_process_stat, read_tcp_sockets
from tests.helpers.main_thread import after_main_thread


def test_stat_describes_this_process():
    stat = read_process_stat("self")
    assert (stat.parent_pid, stat.session_id) == (os.getppid(), os.getsid(0))
    assert len(stat.argument_addresses) == len(Path("/proc/self/cmdline").read_bytes())
    assert not stat.has_ended


def test_process_ends_only_with_its_last_thread():
    program = [sys.executable, "-Sc", after_main_thread("print(flush=True); os.read(0, 1); os._exit(0)")]
    with subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        assert not read_process_stat(process.pid).has_ended
        process.stdin.close()
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)
        assert read_process_stat(process.pid).has_ended


def test_name_of_the_command_may_look_like_fields():
    stat = ProcessStat.parse(b"7 (a) Z 2 \xff) S 5 7 7")
    assert (stat.state, stat.parent_pid, stat.start_ticks) == ("S", 5, None)


def test_table_has_a_listener_and_its_client():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        by_inode = {row.inode: row for row in read_tcp_sockets(Path("/proc/net/tcp"))}
        listener = by_inode[os.fstat(server.fileno()).st_ino]
        connection = by_inode[os.fstat(client.fileno()).st_ino]
        port = server.getsockname()[1]
    assert (listener.ip, listener.port, listener.is_listening) == (ip_address("127.0.0.1"), port, True)
    assert (connection.remote_port, connection.is_listening) == (port, False)
