"""Generates /etc/hosts and /etc/resolv.conf for pods. Pure."""

from collections.abc import Sequence

from minik8s.wire.cri.api_pb2 import DNSConfig

_LOCAL = """\
127.0.0.1\tlocalhost
::1\tlocalhost ip6-localhost ip6-loopback
fe00::0\tip6-localnet
fe00::0\tip6-mcastprefix
fe00::1\tip6-allnodes
fe00::2\tip6-allrouters
"""


def render_hosts(hostname: str, addresses: Sequence[str]) -> str:
    """Returns /etc/hosts as upstream's kubelet writes it. It contains the pod's own name."""
    return _LOCAL + "".join(f"{address}\t{hostname}\n" for address in addresses if hostname)


def render_resolv_conf(dns: DNSConfig) -> str:
    """Returns /etc/resolv.conf for these settings; "" if there are none, which means the host's file."""
    lines = [f"search {' '.join(dns.searches)}"] if dns.searches else []
    lines += [f"nameserver {server}" for server in dns.servers]
    lines += [f"options {' '.join(dns.options)}"] if dns.options else []
    return "".join(f"{line}\n" for line in lines)
