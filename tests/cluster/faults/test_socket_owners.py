"""The process at the other end of a connection is found."""

import os
import socket

from minik8s.cluster.faults import socket_owners


def test_a_connected_socket_is_found_in_its_process_only():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        local, remote = client.getsockname(), client.getpeername()
        inode = os.fstat(client.fileno()).st_ino
        assert socket_owners.find_socket_inode(local, remote) == inode
        assert socket_owners._scan_socket_table(local[1], remote[1]) == inode  # as on kernels without sock_diag
        assert socket_owners.find_socket_inode(local, (remote[0], 1)) is None
        assert socket_owners.has_socket(os.getpid(), inode)
        assert not socket_owners.has_socket(os.getppid(), inode)
