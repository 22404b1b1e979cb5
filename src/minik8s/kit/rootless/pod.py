"""The first process of a rootless pod with images: sets up its network, in the engine `process`.

The command is `python -m minik8s.kit.rootless.pod HOME ADDRESS PORT`. It runs in the pod's user namespace, whose IDs
its parent maps, and creates the pod's network namespace. There, all connections that leave the pod are redirected to
PORT. Its socket broker gives the runtime sockets in this network.
"""

import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from minik8s.kit.linux import kernel
from minik8s.kit.rootless import id_mappings, socket_broker

GATE = "gate"  # the file name of the broker's socket in HOME

# The pod's own loopback addresses are 127.0.0.0/16. Services, other pods and everything else are outside of it.
_RULES = """
table ip minik8s {{
chain out {{
type nat hook output priority -100
ip daddr {{ 127.0.0.0/16, {address} }} accept
meta l4proto tcp redirect to :{port}
udp dport 53 redirect to :{port}
}}
chain honest {{
type filter hook output priority 0
ip daddr {{ 127.0.0.0/16, {address} }} accept
icmp type echo-request reject
}}
}}
"""


def main(home: Path, address: str, port: str) -> None:
    """Sets up the network and serves sockets until it is killed. Raises OSError."""
    id_mappings.add_sbin_to_path()
    for program, package in (("ip", "iproute2"), ("nft", "nftables")):
        if not shutil.which(program):
            sys.exit(f"there is no {program}: sudo apt-get install {package}")
    kernel.unshare(kernel.CLONE_NEWNET | kernel.CLONE_NEWIPC)
    for name, value in (
        ("ip_unprivileged_port_start", "0"),
        ("ping_group_range", f"0 {kernel.mapped_id_count('gid') - 1}"),
    ):
        with suppress(OSError):
            Path("/proc/sys/net/ipv4", name).write_text(value)
    commands = "link set lo up\nroute add local default dev lo\n"
    subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
    subprocess.run(["nft", "-f", "-"], input=_RULES.format(address=address, port=port), text=True, check=True)
    with socket_broker.open_broker_socket(home / GATE) as listener:
        socket_broker.serve(listener)


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])
