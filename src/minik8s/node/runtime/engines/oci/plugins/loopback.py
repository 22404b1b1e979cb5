"""The CNI plugin `loopback`: enables the loopback interface of a pod."""

from ipaddress import ip_interface

from minik8s.api.documents import Document
from minik8s.node.runtime.engines.oci.plugins import veth
from minik8s.node.runtime.engines.oci.plugins.protocol import PluginCall, PluginResult, PodAddress, check_version


def add(call: PluginCall) -> Document:
    """Handles ADD. Raises CniError, OSError."""
    version = check_version(call.configuration)
    veth.run_ip_commands(["link set lo up"], call.netns)
    if previous := call.configuration.get("prevResult"):
        return dict(previous)
    own = {"name": "lo", "mac": "00:00:00:00:00:00", "sandbox": call.netns}
    return PluginResult(
        [PodAddress(ip_interface(each), "") for each in ("127.0.0.1/8", "::1/128")], interfaces=[own]
    ).render(version)


def do_nothing(call: PluginCall) -> None:
    """Handles DEL and CHECK: does nothing, as the interface belongs to the network namespace."""
