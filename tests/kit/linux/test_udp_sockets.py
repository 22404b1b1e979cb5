"""The addresses of UDP sockets, as the kernel lists them."""

import socket

from minik8s.kit.linux import udp_sockets


def test_only_sockets_with_the_port_are_listed():
    with socket.socket(type=socket.SOCK_DGRAM) as first, socket.socket(type=socket.SOCK_DGRAM) as second:
        first.bind(("0.0.0.0", 0))  # It holds its number at every address, so the second gets another.
        second.bind(("127.0.0.2", 0))
        assert udp_sockets.list_bound_ips(first.getsockname()[1]) == {"0.0.0.0"}


def test_socket_of_ipv6_counts_only_with_a_mapped_address():
    def as_printed(address: str) -> str:
        packed = socket.inet_pton(socket.AF_INET6, address)
        return "".join(f"{word:08X}" for word in memoryview(packed).cast("I"))

    assert str(udp_sockets._ipv4_address(as_printed("::ffff:127.0.0.53"))) == "127.0.0.53"
    assert udp_sockets._ipv4_address(as_printed("::1")) is None
