"""What the `except` of an ipBlock means for pods whose addresses are on loopback (engine `process`). Pure.

In other clusters, pods and their DNS server have private addresses. So a block for "the internet" admits neither.
"""

from collections.abc import Sequence
from ipaddress import ip_address, ip_network

_USUAL_POD_IP = ip_address("10.244.0.1")


def with_loopback_pods(exceptions: Sequence[str]) -> list[str]:
    """Returns the exceptions, and all loopback addresses if they contain the usual address of a pod."""
    excepts_pods = any(_USUAL_POD_IP in ip_network(cidr, strict=False) for cidr in exceptions)
    return [*exceptions, "127.0.0.0/8"] if excepts_pods else list(exceptions)
