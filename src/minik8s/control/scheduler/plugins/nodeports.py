"""NodePorts: excludes nodes on which another pod uses one of the pod's host ports."""

from collections.abc import Sequence

from minik8s.control.scheduler.pod_info import PodInfo
from minik8s.control.scheduler.scheduling_cycle import PreemptionResolvableReasons
from minik8s.control.scheduler.snapshot import NodeInfo

NAME = "NodePorts"

_TAKEN = PreemptionResolvableReasons(("node(s) didn't have free ports for the requested pod ports",))
_ANY = "0.0.0.0"  # noqa: S104


def filter_node(info: PodInfo, node: NodeInfo) -> Sequence[str]:
    """Returns a reason if one of the pod's host ports is in use."""
    if not info.host_ports:
        return ()
    taken = {port for other in node.pods.values() for port in other.host_ports}
    for address, protocol, number in info.host_ports:
        for other_address, other_protocol, other_number in taken:
            same_port = (protocol, number) == (other_protocol, other_number)
            if same_port and (address == other_address or _ANY in (address, other_address)):
                return _TAKEN
    return ()
