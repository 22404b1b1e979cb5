"""Finds out what this machine allows the current user.

`minik8s doctor`, `--engine auto`, `up` and `join` all ask here, so that they agree. cluster/doctor.py and
cluster/engine_choice.py draw the conclusions. A component that needs one fact asks the module beside this one that
finds it.
"""

import os
import shutil
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from minik8s.kit.linux import kernel
from minik8s.kit.linux.package_advice import is_apt_installed
from minik8s.kit.linux.privileges import is_namespace_root
from minik8s.kit.linux.search_paths import TOOL_PATH
from minik8s.kit.machine import firewall
from minik8s.kit.machine.cgroups import read_cgroup_facts
from minik8s.kit.machine.container_trial import container_error
from minik8s.kit.machine.network_trial import try_networks
from minik8s.kit.rootless import cgroup_delegation, id_mappings, probe_user_namespaces

PACKAGES = {"runc": "runc"}
"""The programs that nodes of the engine oci need, with their packages on Debian and Ubuntu."""
BASIC_PACKAGES = {"env": "coreutils", "setsid": "util-linux"}
"""The programs with which the engine process starts pods."""
_ALTERNATIVES = {"runc": "crun"}

# Settings that prevent users from creating namespaces: the value that prevents it, and the one that allows it.
NAMESPACE_SETTINGS = {
    "kernel/apparmor_restrict_unprivileged_userns": ("1", "0"),
    "kernel/unprivileged_userns_clone": ("0", "1"),
    "user/max_user_namespaces": ("0", "28633"),
}


class MachineFacts(msgspec.Struct, frozen=True, kw_only=True):
    """Facts about this machine that decide which engines can run."""

    user: str = ""  # "": root
    missing: Sequence[str] = ()  # of PACKAGES
    missing_basics: Sequence[str] = ()  # of BASIC_PACKAGES
    namespaces_error: str = ""  # why this user cannot create namespaces; "": they can
    network_error: str = ""  # the part of a cluster's network that the kernel lacks; "": none, or it was not tried
    settings: Mapping[str, str] = msgspec.field(default_factory=dict)  # the existing ones of NAMESPACE_SETTINGS
    has_apt: bool = True
    has_sudo: bool = True
    is_container: bool = False
    hides_processes: bool = False  # /proc is mounted with hidepid
    users: int = kernel.ALL_IDS  # how many user IDs this user's containers can have
    has_cgroups: bool = True
    delegates_cgroups: bool = False  # systemd delegates cgroups to users on request
    unlimited: Sequence[str] = ()  # resources that this user's cgroups do not limit
    absent_controllers: Sequence[str] = ()  # resources that not even root can limit
    may_ping: bool = True  # whether this user may open sockets for ping, as the egress relay does
    disks_error: str = ""  # why volumes cannot be disks; "": they can, or it was not checked
    has_subordinate_ids: bool = False  # /etc/subuid and /etc/subgid have ranges for this user, which uidmap would use
    mapping_error: str = ""  # why the installed uidmap does not give them; "": it does, or it is missing
    first_free_id: int = id_mappings.SUBORDINATE_ID_MIN  # above the ranges of all users
    containers_error: str = ""  # why a trial container did not run; "": it ran, or it was not tried
    firewall_command: str = ""  # lets nodes pass a firewall; "": none is in their way, or it was not tried


def collect_machine_facts(*, tries_container: bool = False) -> MachineFacts:
    """Collect the facts about this machine. Takes a moment, and another one to try a container and the firewall."""
    absent_controllers = read_cgroup_facts().unlimited
    unlimited = _find_unlimited_resources(absent_controllers)
    namespaces_error = _namespaces_error()
    is_blocked = tries_container and is_namespace_root() and firewall.would_block_nodes()

    return replace(
        collect_user_facts(),
        missing=[program for program in PACKAGES if not _is_installed(program)],
        missing_basics=[program for program in BASIC_PACKAGES if not _is_installed(program)],
        has_sudo=_is_installed("sudo"),
        namespaces_error=namespaces_error,
        network_error="" if namespaces_error else _network_error(),
        containers_error=container_error() if tries_container and not namespaces_error else "",
        firewall_command=firewall.find_allow_command() if is_blocked else "",
        has_cgroups=unlimited is not None,
        unlimited=unlimited or (),
        absent_controllers=absent_controllers,
        delegates_cgroups=cgroup_delegation.can_systemd_delegate(),
        may_ping=_may_ping(),
    )


def collect_user_facts() -> MachineFacts:
    """Collect only the facts about the user, their IDs, the settings and the packages, which is quick."""
    setting_files = {name: Path("/proc/sys", name) for name in NAMESPACE_SETTINGS}
    facts = MachineFacts(
        is_container=any(map(os.path.exists, ("/.dockerenv", "/run/.containerenv"))),
        has_apt=is_apt_installed(),
        settings={name: path.read_text().strip() for name, path in setting_files.items() if os.access(path, os.R_OK)},
        hides_processes=_does_proc_hide_processes(),
    )
    if is_namespace_root():
        return replace(facts, users=kernel.mapped_id_count())
    return replace(
        facts,
        user=id_mappings.user_name_of(os.getuid()),
        users=sum(count for *_, count in id_mappings.current_user_mappings().users),
        has_subordinate_ids=id_mappings.granted_mappings() is not None,
        mapping_error=id_mappings.mapping_error(),
        first_free_id=id_mappings.first_free_id(),
    )


def collect_outer_user_facts() -> MachineFacts:
    """As `collect_user_facts`, but within a cluster's user namespace, they are about the user who has started it."""
    facts = collect_user_facts()
    uid = id_mappings.outer_user_id()
    if facts.user or uid == 0:
        return facts
    has_ids = id_mappings.has_subordinate_ids(uid)
    has_failed = has_ids and facts.users == 1 and id_mappings.has_programs()
    return replace(
        facts,
        user=id_mappings.user_name_of(uid),
        has_subordinate_ids=has_ids,
        mapping_error="or did when this cluster started: see `minik8s doctor`" if has_failed else "",
        first_free_id=id_mappings.first_free_id(),
    )


def _find_unlimited_resources(absent_controllers: list[str]) -> list[str] | None:
    """Return the resources that a cluster of this user could not limit; None if it would have no cgroups at all."""
    if not is_namespace_root():
        return cgroup_delegation.try_delegation()
    return absent_controllers if kernel.may_create_cgroups() else None


def _does_proc_hide_processes() -> bool:
    for line in Path("/proc/mounts").read_bytes().splitlines():
        _, mount_point, *_ = line.split()
        if mount_point == b"/proc" and b"hidepid=" in line:
            return True
    return False


def _may_ping() -> bool:
    try:
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM, socket.IPPROTO_ICMP).close()
    except OSError:
        return False
    return True


def _is_installed(program: str) -> bool:
    return any(shutil.which(name, path=TOOL_PATH) for name in (program, _ALTERNATIVES.get(program, "")))


def _network_error() -> str:
    failure = try_networks()
    return failure.reason if failure and failure.has_namespaces else ""


def _namespaces_error() -> str:
    if not is_namespace_root():
        return probe_user_namespaces.unavailable_reason()
    return "" if kernel.may_mount() else "mount: Operation not permitted"
