"""What the `except` of an ipBlock means for a cluster whose addresses are on loopback (engine `process`). Pure.

In other clusters, pods and their machine have private addresses. So a block for "the internet" admits neither.
"""

from collections.abc import Sequence
from ipaddress import IPv4Network, ip_address, ip_network

_MACHINE = IPv4Network("127.0.0.0/16")
_LOOPBACK_BY_USUAL_ADDRESS = {  # of a pod and of the machine, in a cluster of kind
    ip_address("10.244.0.1"): tuple(IPv4Network("127.0.0.0/8").address_exclude(_MACHINE)),
    ip_address("172.18.0.1"): (_MACHINE,),
}


def with_loopback_pods(exceptions: Sequence[str]) -> list[str]:
    """Returns the exceptions, and the networks on loopback whose usual addresses they contain."""
    excepted = list(exceptions)
    for address, networks in _LOOPBACK_BY_USUAL_ADDRESS.items():
        if any(address in ip_network(cidr, strict=False) for cidr in exceptions):
            excepted += map(str, networks)
    return excepted
