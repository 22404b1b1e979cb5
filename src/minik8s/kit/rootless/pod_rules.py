"""The routes and the packet rules in the network of a pod of the engine `process`. pod.py loads them.

That network has only a loopback link, on which every address is local. TCP connections to other addresses than the
pod's own are redirected to the runtime's relay. While a runtime is connected, their first packets and all UDP datagrams
are held for it. All else is rejected, so that its sender gets an error: it would otherwise vanish, or be answered by
the pod itself.
"""

from socket import IPPROTO_TCP, IPPROTO_UDP

from minik8s.kit.linux import netlink, nf_tables
from minik8s.kit.linux.nf_tables import (
    ACCEPT,
    DROP,
    INPUT,
    IS_REPLY,
    NOTRACK,
    OUTPUT,
    REJECT,
    RESET,
    BaseChain,
    has_destination,
    has_destination_port,
    has_icmp_type,
    has_mark,
    has_tcp_flags,
    is_protocol,
    redirect_to,
    set_mark,
)
from minik8s.kit.rootless.held_handshakes import ACCEPTED, HELD, INCOMING, REFUSED

_TABLE = "minik8s"
_HANDSHAKES_TABLE = "minik8s_handshakes"
_DNS_PORT = 53
_UNREACHABLE = 3  # a type of ICMP
_SYN = 0x02
_ACK = 0x10
# The priorities of chains.
_BEFORE_CONNECTION_TRACKING = -300
_NAT = -100
_FILTER = 0


def redirect_to_relay(address: str, port: int) -> None:
    """Makes every address local, and redirects what leaves the pod to `port`. Raises OSError."""
    netlink.set_loopback_up()
    # Programs learn their own address from a connected socket. Services and other pods are within 127.0.0.0/8.
    for ip, prefix_length in ((address, 32), ("0.0.0.0", 0), ("127.0.0.0", 8)):  # noqa: S104 (nothing is bound here)
        netlink.add_local_route(ip, prefix_length, source=address)
    netlink.add_local_route("127.0.0.0", 16, source="127.0.0.1")

    own = _accept_own_addresses(address)
    tcp = is_protocol(IPPROTO_TCP)
    redirect = [
        has_mark(INCOMING) + ACCEPT,
        has_destination("127.0.0.1") + ACCEPT,
        has_destination(address) + ACCEPT,
        # Before the other loopback addresses, where the machine's resolv.conf may name a resolver.
        is_protocol(IPPROTO_UDP) + has_destination_port(_DNS_PORT) + redirect_to(port),
        *own,
        tcp + redirect_to(port),
    ]
    relayed = [tcp, IS_REPLY, has_icmp_type(_UNREACHABLE), *map(has_mark, (HELD, ACCEPTED, REFUSED))]
    reject = [*own, *(condition + ACCEPT for condition in relayed), REJECT]
    chains = [
        BaseChain("out", "nat", OUTPUT, _NAT, redirect),
        BaseChain("unrelayed", "filter", OUTPUT, _FILTER, reject),
    ]
    nf_tables.add_table(_TABLE, chains)


def hold_handshakes(address: str) -> None:
    """Adds the rules that held_handshakes.py and held_datagrams.py describe. Raises OSError."""
    udp = is_protocol(IPPROTO_UDP)
    hold = [
        has_mark(ACCEPTED) + udp + NOTRACK + ACCEPT,
        *_accept_own_addresses(address),
        has_mark(ACCEPTED) + ACCEPT,
        has_mark(INCOMING) + ACCEPT,
        has_mark(REFUSED) + NOTRACK + ACCEPT,
        has_tcp_flags(_SYN, among=_SYN | _ACK) + set_mark(HELD) + NOTRACK,
        udp + set_mark(HELD) + NOTRACK,
    ]
    refused = has_mark(REFUSED)
    answer = [has_mark(HELD) + DROP, refused + is_protocol(IPPROTO_TCP) + RESET, refused + udp + REJECT]
    chains = [
        BaseChain("hold", "filter", OUTPUT, _BEFORE_CONNECTION_TRACKING, hold),
        BaseChain("answer", "filter", INPUT, _FILTER, answer),
    ]
    nf_tables.add_table(_HANDSHAKES_TABLE, chains)


def stop_holding_handshakes() -> None:
    """Deletes the rules of `hold_handshakes`. Raises OSError."""
    nf_tables.delete_table(_HANDSHAKES_TABLE)


def _accept_own_addresses(address: str) -> list[bytes]:
    """The pod's own loopback addresses are 127.0.0.0/16. Services, other pods and everything else are outside of it."""
    return [has_destination("127.0.0.0", prefix_bytes=2) + ACCEPT, has_destination(address) + ACCEPT]
