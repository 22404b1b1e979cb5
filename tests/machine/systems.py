"""The operating systems of the guests. All are made of Debian's packages, and each has its own kernel."""

from dataclasses import dataclass

# The README's example calls curl. PostgreSQL refuses to run as root, so its pods need uidmap.
USER_PACKAGES = "ca-certificates curl postgresql uidmap"


@dataclass(frozen=True, kw_only=True)
class System:
    name: str
    description: str
    suite: str
    architecture: str = "amd64"
    packages: str  # beside the essential ones and systemd
    setup: str = ""  # lines of a shell, which run in the installed system
    kernel_options: str = ""
    has_selinux: bool = False
    # Commands of the user, each with a text that it prints only if the guest is what its description says.
    evidence: tuple[tuple[str, str], ...] = ()


STOCK = System(
    name="stock",
    description="Debian 12, with reboots, power cuts, cgroups in four states, ufw and Docker",
    suite="bookworm",
    packages=(
        "systemd-resolved libnss-resolve procps runc nftables conntrack iproute2 iptables uidmap"
        " busybox-static e2fsprogs mount curl sudo ufw docker.io nfs-kernel-server nfs-common"
    ),
    kernel_options="audit=0",
)
TESTING = System(
    name="testing",
    description="Debian testing, minimal, with uutils, sudo-rs, crun and AppArmor",
    suite="testing",
    packages=f"{USER_PACKAGES} crun rust-coreutils sudo-rs apparmor",
    # Debian installs both beside the usual programs. Ubuntu puts them in their place, and so does this.
    setup="""
        for program in /usr/lib/cargo/bin/coreutils/* /usr/lib/cargo/bin/sudo; do
            usual=/usr/bin/${program##*/}; ln -s "$program" "$usual.new"; mv "$usual.new" "$usual"
        done
        echo 'learner ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers
    """,
    evidence=(
        ("sleep --version", "uutils"),
        ("sudo --version", "sudo-rs"),
        ("crun --version", "crun version"),
        ("sudo grep crun /sys/kernel/security/apparmor/profiles", "crun"),
    ),
)
SELINUX = System(
    name="selinux",
    description="Debian 13, with SELinux enforcing and firewalld",
    suite="trixie",
    packages=f"{USER_PACKAGES} runc sudo selinux-basics selinux-policy-default firewalld nftables",
    # Debian's policy keeps firewalld from answering its own unit and firewall-cmd, so that it does not start. It also
    # lets logind open sessions only for login and sshd, while the tour logs in with runuser.
    setup="""
        echo 'learner ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/learner
        cat >/root/tour.cil <<END
        (allow firewalld_t initrc_t (dbus (send_msg)))
        (allow firewalld_t unconfined_t (dbus (send_msg)))
        (allow systemd_logind_t unconfined_t (fd (use)))
END
        cmp -s /root/tour.cil /root/installed.cil || /sbin/semodule --noreload --install /root/tour.cil
        mv /root/tour.cil /root/installed.cil
    """,
    kernel_options="security=selinux enforcing=1",
    has_selinux=True,
    evidence=(
        ("/usr/sbin/getenforce", "Enforcing"),
        ("id -Z", "unconfined_u:unconfined_r:unconfined_t"),
        ("loginctl list-sessions", "learner"),
        ("sudo nft list tables", "table inet firewalld"),
        ("runc --version", "runc version"),
    ),
)
ARM64 = System(
    name="arm64",
    description="Debian 13 on ARM64",
    suite="trixie",
    architecture="arm64",
    packages=f"{USER_PACKAGES} runc",
    kernel_options="audit=0",
    evidence=(("uname --machine", "aarch64"), ("runc --version", "runc version")),
)
SYSTEMS = {system.name: system for system in (STOCK, TESTING, SELINUX, ARM64)}
