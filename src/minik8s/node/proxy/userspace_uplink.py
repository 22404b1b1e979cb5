"""The uplink of a rootless cluster: pasta or slirp4netns carries outgoing UDP and ping.

While it does not run, the set `carried` in the cluster's rules is empty, and UDP goes through the relay in egress.py.
TCP always does: with the pasta of Debian 12, a client that has closed its sending side waits in vain for the response.
"""

import asyncio
from asyncio import sleep
from collections.abc import Sequence

from minik8s.kit.netlink import ip_commands, nft_scripts
from minik8s.kit.process.log import get_logger
from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.kit.rootless.userspace_network import dns_relay_ip, has_uplink

log = get_logger(__name__)

LOOK_EVERY_S = 1.0
_LOCAL_DEFAULT_ROUTE = "local default dev lo"  # makes every address local, so that all datagrams arrive here
# Registries on loopback are on this machine.
_ALL_BUT_LOOPBACK = "{ 0.0.0.0-126.255.255.255, 128.0.0.0-255.255.255.255 }"


class UserspaceUplink:
    """Runs pasta or slirp4netns as the uplink of a rootless cluster: the first of `carriers` that works.

    Its link has addresses of `network`.
    """

    def __init__(self, gate: SocketBroker, carriers: Sequence[str], network: str) -> None:
        self._broker = gate
        self._carriers = carriers
        self._network = network

    async def supervise_program(self) -> None:
        """Starts the program, and again if it is killed, until none works. Meanwhile the egress relay is used."""
        while True:
            if not has_uplink():
                await asyncio.to_thread(_switch_to_egress_relay)
                if not await asyncio.to_thread(self._start_uplink_program):
                    return
            await sleep(LOOK_EVERY_S)

    def _start_uplink_program(self) -> bool:
        for name in self._carriers:
            try:
                ip_commands.run([f"route replace prohibit {dns_relay_ip(self._network)}"])
                self._broker.start_userspace_network(name, self._network)
                ip_commands.run([f"route delete {_LOCAL_DEFAULT_ROUTE}"])
                nft_scripts.load(f"add element ip minik8s carried {_ALL_BUT_LOOPBACK}")
            except OSError as error:
                log.info("cannot use this program for outgoing traffic", program=name, why=error.strerror)
            else:
                log.info("using this program for outgoing traffic", program=name)
                return True
        return False


def _switch_to_egress_relay() -> None:
    """Switches all traffic to the egress relay. Raises OSError."""
    nft_scripts.load("flush set ip minik8s carried")
    ip_commands.run([f"route replace {_LOCAL_DEFAULT_ROUTE}"])
