"""Lets the programs of a mount namespace look up names as a pod does."""

import os
import re
from pathlib import Path

from minik8s.kit.linux import kernel
from minik8s.kit.net import resolv
from minik8s.kit.rootless.shadowed_files import cover_file, shadow_file
from minik8s.kit.rootless.socket_broker import RESOLV_CONF

_NSSWITCH_CONF = Path("/etc/nsswitch.conf")
_NAME_CACHE = Path("/var/run/nscd/socket")
# Both ask a service of the machine in place of the name server, and multicast DNS claims all names in `.local`.
_SOURCES_OF_MACHINE = re.compile(r"\s(resolve|mdns\w*)\b(\s*\[[^\]]*\])?")


def use_cluster_names(nameserver: str, domain: str, namespace: str) -> None:
    """Change the settings in this process's own mount namespace. Raises OSError."""
    if _NAME_CACHE.exists():
        kernel.mount(os.devnull, _NAME_CACHE, flags=kernel.MS_BIND)
    sources = _read(_NSSWITCH_CONF)
    if (changed := with_name_server_as_source(sources)) != sources:
        cover_file(_NSSWITCH_CONF, changed.encode())
    shadow_file(RESOLV_CONF, pod_resolv_conf(_read(RESOLV_CONF), nameserver, domain, namespace))


def pod_resolv_conf(machine_settings: str, nameserver: str, domain: str, namespace: str) -> str:
    """Return the resolv.conf of a pod with the policy ClusterFirst on a machine with these settings. Pure."""
    machine_domains = [name for name in resolv.parse(machine_settings).searches if name != "."]
    searches = dict.fromkeys([*cluster_domains(domain, namespace), *machine_domains])
    return f"search {' '.join(searches)}\nnameserver {nameserver}\noptions ndots:5\n"


def cluster_domains(domain: str, namespace: str) -> list[str]:
    """Return the domains of the cluster in which a pod looks for a short name, in their order. Pure."""
    return [f"{namespace}.svc.{domain}", f"svc.{domain}", domain]


def with_name_server_as_source(nsswitch_conf: str) -> str:
    """Return the text of an nsswitch.conf in which nothing keeps the names of hosts from the name server. Pure."""

    def replace(line: re.Match[str]) -> str:
        sources = _SOURCES_OF_MACHINE.sub("", line[0].rstrip())
        return sources if "dns" in sources.split() else f"{sources} dns"

    return re.sub(r"^hosts:[^#\n]*", replace, nsswitch_conf, flags=re.MULTILINE)


def _read(file: Path) -> str:
    return file.read_text(errors="replace") if file.exists() else ""
