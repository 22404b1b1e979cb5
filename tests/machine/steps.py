"""The steps of the stock system. Each is one boot of the guest, in another state of the machine.

Starting a cluster is the expensive part under emulation. So each start does two jobs: it shows what has survived the
end of the previous boot, and what pods get in the new state.
"""

from dataclasses import dataclass

OWNERS = ("root", "learner")


@dataclass(frozen=True, kw_only=True)
class Step:
    name: str
    description: str
    kernel_options: str = ""
    delegated_controllers: str = ""  # what systemd gives to users; "": its default
    scope_options: str = ""  # of the `systemd-run` in which `up` and `doctor` run; "": a plain login session
    has_linger: bool = False
    has_firewall: bool = False
    tries_daily_use: bool = False
    loads_image: bool = False  # just before the power cut
    ends_with_power_cut: bool = True  # otherwise with a shutdown
    # The limits that both engines must enforce.
    limits_of_root: str = "cpu memory pids"
    limits_of_user: str = "cpu memory pids"


STEPS = (
    Step(name="stock", description="Debian as it is installed", tries_daily_use=True, ends_with_power_cut=False),
    Step(
        name="old-systemd",
        description="users lack the controller cpu, as on Ubuntu 22.04, and start clusters in a delegated scope",
        delegated_controllers="memory pids",
        scope_options="--scope --property=Delegate=yes",
        has_linger=True,
        loads_image=True,
        limits_of_user="memory pids",
    ),
    Step(
        name="no-memory",
        description="the kernel lacks the controller memory, and the shell has a scope, as in a desktop's terminal",
        kernel_options="cgroup_disable=memory",
        scope_options="--scope",
        has_linger=True,
        limits_of_root="cpu pids",
        limits_of_user="cpu pids",
    ),
    Step(
        name="cgroups-v1",
        description="cgroups version 1",
        kernel_options="systemd.unified_cgroup_hierarchy=0",
        limits_of_user="",
    ),
    Step(name="firewall", description="ufw, Docker and an NFS server run", has_firewall=True, tries_daily_use=True),
)
