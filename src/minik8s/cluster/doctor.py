"""Says which container engines can run on this machine, what is missing, and which command installs it.

The functions are pure, except for `single_user_warning`. kit/machine/facts.py collects the facts that they take. In
those, `user` is empty for root, and `users` counts the IDs that the user's containers can have.
"""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from minik8s.kit.machine.cgroups import describe_limits_without_cgroups
from minik8s.kit.machine.facts import BASIC_PACKAGES, PACKAGES, MachineFacts, collect_user_facts
from minik8s.kit.machine.firewall import BLOCKED_BY_FIREWALL
from minik8s.kit.machine.namespaces_remedy import KERNEL_REMEDY, allow_namespaces_command, namespaces_remedy
from minik8s.kit.machine.users_remedy import install_command, more_users_command, users_remedy

_DELEGATE_CONTROLLERS = (
    "sudo mkdir -p /etc/systemd/system/user@.service.d; printf '[Service]\\nDelegate=cpu cpuset io memory pids\\n' | "
    "sudo tee /etc/systemd/system/user@.service.d/delegate.conf; sudo systemctl daemon-reload, and log in again"
)
_SINGLE_USER = "images have no user but root, and those of many servers need others"


class MissingRequirement(msgspec.Struct, frozen=True):
    """A requirement of an engine that this machine does not meet, and the command that provides it."""

    what: str
    remedy: str
    is_needed: bool = True  # otherwise pods run without it


def find_missing_requirements(machine: MachineFacts) -> dict[str, list[MissingRequirement]]:
    """Return what each engine lacks. Pure."""
    return {"process": _missing_for_process(machine), "oci": _missing_for_oci(machine), "fake": []}


def _missing_for_process(machine: MachineFacts) -> list[MissingRequirement]:
    missing = []
    if machine.missing_basics:
        effect = "pods do not start"
        missing.append(_missing_programs_entry(machine, effect, machine.missing_basics, is_needed=False))
    for requirement in _missing_namespaces(machine):
        effect = f'only pods of the image "any" run, without volumes: {requirement.what}'
        missing.append(MissingRequirement(effect, requirement.remedy, is_needed=False))
    return missing + _missing_users(machine)


def _missing_for_oci(machine: MachineFacts) -> list[MissingRequirement]:
    missing = _missing_namespaces(machine)
    if machine.missing:
        missing.append(_missing_programs_entry(machine, "", machine.missing))
    if machine.firewall_command:
        missing.append(MissingRequirement(BLOCKED_BY_FIREWALL, machine.firewall_command))

    # Pods run without the following ones.
    missing += _missing_users(machine)
    missing += _unenforced_limits(machine)
    if machine.user and not machine.may_ping:
        effect = "pods cannot ping what is outside of the cluster"
        missing.append(MissingRequirement(effect, _ping_remedy(machine), is_needed=False))
    if machine.disks_error:
        effect = f"volumes are directories, without a size limit ({machine.disks_error})"
        missing.append(MissingRequirement(effect, _disks_remedy(machine), is_needed=False))
    return missing


def _missing_namespaces(machine: MachineFacts) -> list[MissingRequirement]:
    if machine.network_error:
        return [MissingRequirement(machine.network_error, KERNEL_REMEDY)]
    if not machine.namespaces_error:
        return []
    problem = f"this machine does not let you make namespaces ({machine.namespaces_error})"
    return [MissingRequirement(problem, namespaces_remedy(machine))]


def has_pod_user(engine: str, machine: MachineFacts, uid: int) -> bool:
    """Whether an engine runs a pod with volumes that asks for this user as one who is not root. Pure."""
    is_confined = engine == "process" and bool(_missing_namespaces(machine))  # Its trial has no such pod.
    return engine == "fake" or is_confined or machine.users > uid


def _missing_users(machine: MachineFacts) -> list[MissingRequirement]:
    if machine.user and machine.users == 1:
        return [MissingRequirement(_SINGLE_USER, users_remedy(machine), is_needed=False)]
    return []


def _ping_remedy(machine: MachineFacts) -> str:
    setting = "net.ipv4.ping_group_range='0 2147483647'"
    return f"start the container with --sysctl {setting}" if machine.is_container else f"sudo sysctl {setting}"


def _disks_remedy(machine: MachineFacts) -> str:
    if machine.user and machine.is_container:
        return "run the cluster as root, where root has loop devices"
    if machine.user:
        return "run the cluster as root"
    return f"{install_command(machine, 'e2fsprogs')}, and run it where root has loop devices"


def engine_unavailable_reason(engine: str, machine: MachineFacts) -> str:
    """Return why the engine cannot run here, and how to correct it; "" if it can run."""
    missing = find_missing_requirements(machine)[engine]
    return "; ".join(f"{requirement.what}: {requirement.remedy}" for requirement in missing if requirement.is_needed)


def oci_setup_command(machine: MachineFacts) -> str:
    """Return one line that provides all that the engine oci lacks, with the packages that servers need."""
    packages = [PACKAGES[program] for program in machine.missing]
    steps = []
    if machine.user and machine.users == 1 and not machine.mapping_error:
        steps.append(more_users_command(machine, packages))
    elif packages:
        steps.append(install_command(replace(machine, has_sudo=False), *packages))
    if machine.namespaces_error:
        steps.append(allow_namespaces_command(machine))
    if machine.network_error:
        steps.append(KERNEL_REMEDY)
    if machine.firewall_command:
        steps.append(machine.firewall_command)
    return "; ".join(steps)


def single_user_warning() -> str:
    """Return a warning with its remedy if this user lacks uidmap or subordinate IDs; otherwise ""."""
    machine = collect_user_facts()
    if machine.users > 1 or not machine.user:
        return ""
    if machine.mapping_error:
        return f"{_SINGLE_USER}: {users_remedy(machine)}"
    return f"{_SINGLE_USER}. Run this, restart the cluster, and pull or load them again: {more_users_command(machine)}"


def _unenforced_limits(machine: MachineFacts) -> list[MissingRequirement]:
    def entry(resources: Sequence[str], remedy: str) -> MissingRequirement:
        return MissingRequirement(describe_limits_without_cgroups(resources), remedy, is_needed=False)

    if not machine.has_cgroups:
        return [MissingRequirement(describe_limits_without_cgroups(), _cgroups_remedy(machine), is_needed=False)]
    entries = []
    if absent := machine.absent_controllers:
        options = " ".join(f"cgroup_enable={name}" for name in absent)
        remedy = f"remove cgroup_disable from the kernel's command line, or add {options} on a Raspberry Pi, and reboot"
        entries.append(entry(absent, remedy))
    if not_delegated := [name for name in machine.unlimited if name not in absent]:
        entries.append(entry(not_delegated, _DELEGATE_CONTROLLERS))
    return entries


def _cgroups_remedy(machine: MachineFacts) -> str:
    if not machine.user:
        return "run the cluster where root can write to /sys/fs/cgroup"
    if machine.is_container and not machine.delegates_cgroups:
        return "run the cluster as root, where root can write to /sys/fs/cgroup"
    if not machine.delegates_cgroups:
        return "run the cluster as root"
    commands = f"{install_command(machine, 'dbus-user-session')}; sudo loginctl enable-linger {machine.user}"
    return f"{commands}, and restart the cluster"


def _missing_programs_entry(
    machine: MachineFacts, effect: str, programs: Sequence[str], *, is_needed: bool = True
) -> MissingRequirement:
    packages = dict.fromkeys((PACKAGES | BASIC_PACKAGES)[program] for program in programs)
    problem = f"there is no {', '.join(programs)}"
    if effect:
        problem = f"{effect}: {problem}"
    return MissingRequirement(problem, install_command(machine, *packages), is_needed=is_needed)
