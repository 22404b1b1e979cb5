"""Leads the external IPs of Services to their endpoints, for the programs in a rootless cluster's own network.

That network routes cluster IPs to a node. An external IP cannot have such a route, because its other ports belong to a
host outside. So rules of nftables take only the Service's ports.
"""

import asyncio
from contextlib import suppress
from ipaddress import IPv4Address

from minik8s.kit.netlink import nft_scripts
from minik8s.node.proxy import nft
from minik8s.node.proxy.kernelspace import KernelProxy
from minik8s.node.proxy.packet_rules import is_ipv4
from minik8s.node.proxy.rules import RuleChanges, ServiceFrontend


class ExternalAddressProxy:
    """Has `kernel` serve these addresses, once there is one: its rules make the kernel track all connections."""

    def __init__(self, kernel: KernelProxy) -> None:
        self._kernel = kernel
        self._frontends: set[ServiceFrontend] = set()
        self._is_needed = asyncio.Event()

    def change(self, changes: RuleChanges) -> None:
        """Takes the changes of all frontends."""
        for frontend, rule in changes.items():
            if rule and rule.is_external and is_ipv4(frontend.ip) and not IPv4Address(frontend.ip).is_loopback:
                self._frontends.add(frontend)
                self._kernel.change({frontend: rule})
                self._is_needed.set()
            elif frontend in self._frontends:
                self._frontends.remove(frontend)
                self._kernel.change({frontend: None})

    async def run(self) -> None:
        """Serves until cancelled."""
        with suppress(OSError):  # An earlier proxy may have left rules for Services that are gone.
            nft_scripts.delete_table(*nft.TABLE.split())
        await self._is_needed.wait()
        await self._kernel.run()
