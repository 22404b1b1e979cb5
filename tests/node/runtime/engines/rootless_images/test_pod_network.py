"""Which ports a pod's programs listen on for others."""

import os
import socket

from minik8s.node.runtime.engines.rootless_images.pod_network import listening_ports


def test_loopback_listeners_are_private_to_the_pod() -> None:
    with socket.create_server(("0.0.0.0", 0)) as shown, socket.create_server(("127.0.0.1", 0)) as hidden:
        found = listening_ports(os.getpid())
        assert shown.getsockname()[1] in found
        assert hidden.getsockname()[1] not in found


def test_exited_process_has_no_listening_ports() -> None:
    assert listening_ports(2**22 + 1) == set()
