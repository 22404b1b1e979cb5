"""Checks which container engines can run on this machine, what is missing, and which command installs it.

`find_missing_requirements` is pure: it takes facts and returns findings. `collect_machine_facts` collects the facts.
"""

import os
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from minik8s.cluster.plan.network import PATH
from minik8s.kit.linux import kernel
from minik8s.kit.rootless import cgroup_delegation, id_mappings, probe_user_namespaces, userspace_network

PACKAGES = {
    "runc": "runc",
    "ip": "iproute2",
    "nft": "nftables",
    "conntrack": "conntrack",
}
"""The programs that nodes of the engine oci need, with their packages on Debian and Ubuntu."""
_INSTEAD = {"runc": "crun"}

# Settings that prevent users from creating namespaces: the value that prevents it, and the one that allows it.
_SETTINGS = {
    "kernel/apparmor_restrict_unprivileged_userns": ("1", "0"),
    "kernel/unprivileged_userns_clone": ("0", "1"),
    "user/max_user_namespaces": ("0", "28633"),
}
_HAND_DOWN = (
    "sudo mkdir -p /etc/systemd/system/user@.service.d; printf '[Service]\\nDelegate=cpu cpuset io memory pids\\n' | "
    "sudo tee /etc/systemd/system/user@.service.d/delegate.conf; sudo systemctl daemon-reload, and log in again"
)
_DELEGATE = "systemd-run --user --scope --property=Delegate=yes minik8s up --engine oci"
_LOOPS = "sudo apt-get install e2fsprogs, and run it where root has loop devices"
_DOCKER = "start the container with --security-opt " + " --security-opt ".join(
    ("seccomp=unconfined", "apparmor=unconfined", "systempaths=unconfined")
)


class MachineFacts(msgspec.Struct, frozen=True, kw_only=True):
    """Facts about this machine that decide which engines can run."""

    user: str = ""  # "": root
    missing: Sequence[str] = ()  # of PACKAGES
    namespaces_error: str = ""  # why this user cannot create namespaces; "": they can
    settings: Mapping[str, str] = msgspec.field(default_factory=dict)  # the existing ones of _SETTINGS
    is_container: bool = False
    hides_processes: bool = False  # /proc is mounted with hidepid
    users: int = kernel.ALL_IDS
    has_cgroups: bool = True
    delegates_cgroups: bool = False  # systemd delegates cgroups to users on request
    unlimited: Sequence[str] = ()  # resources that this user's cgroups do not limit
    carriers: Sequence[str] = tuple(userspace_network.CARRIERS)  # installed programs for user-space networks
    may_make_links: bool = True  # whether this user may create network devices, as carriers do
    disks_error: str = ""  # why volumes cannot be disks; "": they can, or it was not checked


class MissingRequirement(msgspec.Struct, frozen=True):
    """A requirement of an engine that this machine does not meet, and the command that provides it."""

    what: str
    remedy: str
    is_needed: bool = True  # otherwise pods run without it


def find_missing_requirements(machine: MachineFacts) -> dict[str, list[MissingRequirement]]:
    """Return what each engine lacks. Pure."""
    namespaces = []
    if machine.namespaces_error:
        why = f"this machine does not let you make namespaces ({machine.namespaces_error})"
        namespaces.append(MissingRequirement(why, _suggest_remedy(machine)))
    oci = list(namespaces)
    if needed := [program for program in machine.missing if program != "conntrack"]:
        oci.append(_missing_programs_entry("", needed))
    if "conntrack" in machine.missing:
        why = "clients of UDP Services may be sent to deleted pods for some minutes"
        oci.append(_missing_programs_entry(why, ["conntrack"], is_needed=False))
    users = []
    if machine.user and machine.users == 1:
        grant = f"sudo usermod --add-subuids 100000-165535 --add-subgids 100000-165535 {machine.user}"
        what = "images have no user but root, and those of many servers need others"
        users.append(MissingRequirement(what, f"sudo apt-get install uidmap; {grant}", is_needed=False))
    oci += users
    if not machine.has_cgroups:
        what, remedy = "limits of pods are not enforced", "run the cluster as root"
        if machine.user and machine.delegates_cgroups:
            what += " but for a cluster that is started by this; first minik8s down, if it runs"
            # Otherwise systemd stops it when the user's last session ends.
            remedy = f"sudo loginctl enable-linger {machine.user}; {_DELEGATE}"
        oci.append(MissingRequirement(what, remedy, is_needed=False))
    if machine.unlimited:
        oci.append(
            MissingRequirement(
                f"limits of {' and '.join(machine.unlimited)} are not enforced", _HAND_DOWN, is_needed=False
            )
        )
    if machine.user and not find_userspace_network(machine):
        remedy = (
            f"sudo modprobe tun; sudo chmod 666 {userspace_network.DEVICE}"
            if machine.carriers
            else "sudo apt-get install passt"
        )
        oci.append(MissingRequirement("pods cannot ping what is outside of the cluster", remedy, is_needed=False))
    if machine.disks_error:
        what = f"volumes are directories, without a size limit ({machine.disks_error})"
        oci.append(MissingRequirement(what, "run the cluster as root" if machine.user else _LOOPS, is_needed=False))
    own = [
        MissingRequirement(f"pods see this machine's files and processes: {each.what}", each.remedy, False)
        for each in namespaces
    ]
    if for_images := [program for program in ("ip", "nft") if program in machine.missing]:
        own.append(_missing_programs_entry("containers from images do not run", for_images, is_needed=False))
    own += users
    return {"process": own, "oci": oci, "fake": []}


def find_userspace_network(machine: MachineFacts) -> str:
    """Return the program that connects a user's pods to other networks; "" if our own relay does. Pure."""
    return next(iter(machine.carriers), "") if machine.may_make_links else ""


def collect_machine_facts() -> MachineFacts:
    """Collect the facts about this machine. Takes a moment."""
    files = {name: Path("/proc/sys", name) for name in _SETTINGS}
    uid = os.getuid()
    cgroup = cgroup_delegation.find_delegated_cgroup() if uid else None
    return MachineFacts(
        user=id_mappings.user_name_of(uid) if uid else "",
        missing=[
            program
            for program in PACKAGES
            if not any(shutil.which(each, path=PATH) for each in (program, _INSTEAD.get(program, "")))
        ],
        namespaces_error=probe_user_namespaces.unavailable_reason()
        if uid
        else ""
        if kernel.may_mount()
        else "mount: Operation not permitted",
        settings={name: path.read_text().strip() for name, path in files.items() if path.exists()},
        is_container=any(map(os.path.exists, ("/.dockerenv", "/run/.containerenv"))),
        hides_processes=any(
            line.split()[1] == "/proc" and "hidepid=" in line for line in Path("/proc/mounts").read_text().splitlines()
        ),
        users=sum(count for *_, count in id_mappings.current_user_mappings().users) if uid else kernel.ALL_IDS,
        has_cgroups=cgroup is not None if uid else kernel.may_create_cgroups(),
        unlimited=cgroup_delegation.missing_cgroup_controllers(cgroup) if cgroup else (),
        delegates_cgroups=(cgroup_delegation.ROOT / "cgroup.controllers").exists()
        and bool(shutil.which("systemd-run")),
        carriers=[program for program in userspace_network.CARRIERS if shutil.which(program)],
        may_make_links=os.access(userspace_network.DEVICE, os.R_OK | os.W_OK),
    )


def engine_unavailable_reason(engine: str, machine: MachineFacts) -> str:
    """Return why the engine cannot run here, and how to correct it; "" if it can run."""
    return "; ".join(
        f"{each.what}: {each.remedy}" for each in find_missing_requirements(machine)[engine] if each.is_needed
    )


def _missing_programs_entry(why: str, missing: Sequence[str], *, is_needed: bool = True) -> MissingRequirement:
    packages = " ".join(dict.fromkeys(PACKAGES[program] for program in missing))
    what = f"{why}: " if why else ""
    return MissingRequirement(
        f"{what}there is no {', '.join(missing)}", f"sudo apt-get install {packages}", is_needed=is_needed
    )


def _suggest_remedy(machine: MachineFacts) -> str:
    for name, (closed, opened) in _SETTINGS.items():
        if machine.settings.get(name) == closed:
            return f"sudo sysctl -w {name.replace('/', '.')}={opened}"
    if machine.hides_processes:
        return "sudo mount -o remount,hidepid=0 /proc"
    if machine.is_container:
        return _DOCKER
    return "run the cluster as root" if machine.user else "run it where root may mount"
