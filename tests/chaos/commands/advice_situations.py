"""The situations in which messages advise commands, for advice.py."""

import os
import re
import shutil
import signal
import subprocess
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from unittest.mock import patch

from minik8s.cluster.directory.certificates import ADMINISTRATOR
from minik8s.cluster.processes.store_data_loss_guard import forget_member_data, mark_member_as_forked
from minik8s.cluster.processes.supervisor_state import STATE_FILE, read_state
from minik8s.cluster.upgrade import MachineUpgrade
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.kit.linux import kernel
from tests.chaos.commands.child import Child
from tests.chaos.commands.home import SMALL, Home

Step = Callable[[Home, Path], None]

NEW_ADDRESS = "192.0.2.3"
_OWNER = 65534
_HAS_DATA = "kubectl get configmap kept --context minik8s-shop"
_TRIPLE = "up --engine fake --stores 3 --apiservers 1 --nodes 0 --fault-injection"
_OPEN = "up --engine oci --apiservers 1 --nodes 0 --advertise-address 192.0.2.2"
_FORK = ("up", "snapshot save saved", "down --delete", "snapshot fork saved")


def _damage(*members: str) -> Step:
    def flip_bits(home: Home, shop: Path) -> None:
        for member in members:
            log = min((shop / member).glob("wal/*.wal"))
            data = bytearray(log.read_bytes())
            data[5000] ^= 1
            log.write_bytes(data)

    return flip_bits


def _lose_member(home: Home, shop: Path) -> None:
    shutil.rmtree(shop / "store-0")


def _lose_record(home: Home, shop: Path) -> None:
    (shop / "cluster.json").unlink()


def _as_killed_fork(home: Home, shop: Path) -> None:
    _lose_member(home, shop)
    mark_member_as_forked(shop, "store-0")


def _expire_certificate(home: Home, shop: Path) -> None:
    (shop / "pki/dns.crt").unlink()
    CertificateAuthority(shop / "pki").issue("dns", user="system:coredns", days=-0.01)


def _expire_admin(home: Home, shop: Path) -> None:
    (shop / "pki/admin.crt").unlink()
    CertificateAuthority(shop / "pki").issue("admin", user=ADMINISTRATOR, groups=["system:masters"], days=-0.01)


def _mount_in_member(home: Home, shop: Path) -> None:
    kernel.mount("none", shop / "store-0/wal", "tmpfs")


def _unmount_in_member(home: Home, shop: Path) -> None:
    kernel.unmount(shop / "store-0/wal")


def _as_started_with_sudo(home: Home, shop: Path) -> None:
    subprocess.run(["chown", "-R", str(_OWNER), shop, home.kubeconfig], check=True)
    os.chown(shop / "pki/admin.key", 0, 0)


def _interrupt_upgrade(home: Home, shop: Path) -> None:
    with patch.object(MachineUpgrade, "_replace_process", lambda *arguments: os._exit(1)):
        Child(["upgrade", "--name", shop.name, "--data-dir", str(shop.parent)]).finish()


def _join_control_plane(home: Home, shop: Path) -> None:
    printed = home.must("token create --control-plane --print-join-command --name hub")
    join = re.findall("minik8s (join .*)", printed)[0].split()
    selection = ["--name", shop.name, "--data-dir", str(shop.parent)]
    done = Child([*home.words("{there}"), *join, "--node-name", "second", *selection]).finish()
    assert done.code == 0, done.output


def _remove_machine(home: Home, shop: Path) -> None:
    home.must("remove-machine second --name hub --force")


def _change_address(home: Home, shop: Path) -> None:
    namespace = home.words("{there}")[0].removeprefix("@")
    lines = f"address flush dev wire\naddress add {NEW_ADDRESS}/24 dev wire\n"
    subprocess.run(["nsenter", f"--net={namespace}", "ip", "-batch", "-"], input=lines, text=True, check=True)


def _lose_log(home: Home, shop: Path) -> None:
    """Without the marker of the cluster, the member itself has to notice the loss."""
    shutil.rmtree(shop / "store-0/wal")
    forget_member_data(shop, "store-0")


def _lose_unmarked_majority(home: Home, shop: Path) -> None:
    for member in ("store-0", "store-1"):
        shutil.rmtree(shop / member)
        forget_member_data(shop, member)


def _start_another_cluster(home: Home, shop: Path) -> None:
    for line in (f"up {SMALL}", "down"):
        done = Child([*line.split(), "--name", "later", "--data-dir", str(shop.parent)]).finish()
        assert done.code == 0, done.output


def _grow_hub(home: Home, shop: Path) -> None:
    """It then has a quorum without the second machine."""
    home.must("store member add --name hub")


def _remove_lost_machine(home: Home, shop: Path) -> None:
    home.must("remove-machine second --name hub")


def _pause_member(home: Home, shop: Path) -> None:
    state = read_state(shop)
    assert state
    for task in state.tasks:
        if task.name == "store-0" and task.process:
            task.process.kill(signal.SIGSTOP)


def _as_old_release(home: Home, shop: Path) -> None:
    state = (shop / STATE_FILE).read_text()
    (shop / STATE_FILE).write_text(re.sub(r'("release": ?)"[^"]*"', r'\1"0.9.0"', state))


def _as_started_long_ago(home: Home, shop: Path) -> None:
    state = (shop / STATE_FILE).read_text()
    (shop / STATE_FILE).write_text(re.sub(r'(?i)("created_?at(?:_?s)?": ?)[\d.]+', r"\g<1>1", state))


@dataclass(frozen=True)
class Situation:
    """After the steps `before`, the command `lines` all advise the same. After that advice, `proof` must succeed."""

    lines: tuple[str, ...]
    proof: str = _HAS_DATA
    before: tuple[str | Step, ...] = ()
    way: str = ".*"  # the part of a message with several ways that applies here
    may_delete: bool = False
    by_hand: Step | None = None  # what the message asks for in words, before its commands
    is_disk_full: bool = False  # only while `lines` run
    user: int = 0  # who runs `lines` and `proof`
    is_named: bool = True  # Otherwise the cluster is `default`, and commands get no --name.
    is_second_machine: bool = False  # All commands run there, and can join the cluster `hub`.
    says: str = ""  # what `lines` print, and `proof` does not
    neighbor: str = "default"  # the other cluster in the data directory
    omits_name: bool = False  # only in `lines`
    during: Callable[[], AbstractContextManager[object]] = nullcontext  # surrounds `lines`


SITUATIONS = {
    "damaged store": Situation(("up",), before=(_damage("store-0"),), way="Otherwise.*"),
    "second restore": Situation(("restore shop.backup",)),
    "lost store": Situation(("up",), before=(_lose_member,), way="Otherwise.*"),
    "damaged majority": Situation(
        ("up",), "status", ("down --delete", _TRIPLE, "down", _damage("store-0", "store-1")), "minority.*?Otherwise"
    ),
    "damaged member": Situation(("fault damage store-1",), "up", ("down --delete", _TRIPLE)),
    "no repair": Situation(("store member repair store-0",), before=("up",), way="Otherwise.*"),
    "stopped": Situation(
        (
            "backup backups",
            "env",
            "history pod/web",
            "upgrade",
            "snapshot save saved",
            "store member list",
            "store member add",
        )
    ),
    "stopped with faults": Situation(
        ("clock +1h", "fault kill scheduler"), "status", ("down --delete", _TRIPLE, "down")
    ),
    "running": Situation(("up --apiservers 2", "up --force-new-cluster", "leave"), "up --force-new-cluster", ("up",)),
    "no fault injection": Situation(("clock +1h", "fault api conflict", "fault damage store-0"), "clock +1h", ("up",)),
    "no request log": Situation(("requests",), "requests", ("up",)),
    "fork": Situation(("upgrade", "store member add"), "up --stores 2", _FORK),
    "old certificate": Situation(("certs check",), "certs check", (_expire_certificate,)),
    "fixed setting": Situation(
        ("up --engine process", "up --no-cloud", "up --nodes 300", "up --from shop.backup"),
        f"up {SMALL} --no-cloud",
        may_delete=True,
    ),
    "name of a fork": Situation(("snapshot fork saved",), "snapshot fork saved", _FORK[:2], may_delete=True),
    "killed fork": Situation(("up",), f"up {SMALL}", (_as_killed_fork,), may_delete=True),
    "lost record": Situation((f"up {SMALL}",), f"up {SMALL}", (_lose_record,), may_delete=True),
    "interrupted deletion": Situation(
        ("down --delete",), f"up {SMALL}", (_mount_in_member,), may_delete=True, by_hand=_unmount_in_member
    ),
    "sudo": Situation(("certs renew dns",), "certs renew dns", ("up", _as_started_with_sudo), user=_OWNER),
    "full disk": Situation(("down",), "up", _FORK, is_disk_full=True),
    "restored name": Situation(
        ("restore shop.backup",),
        "restore shop.backup",
        ("down --delete",),
        "To keep.*",
        may_delete=True,
        is_named=False,
    ),
    "expired certificates": Situation(("status",), "status", ("up", _expire_admin), "have expired[^\n]*"),
    "interrupted upgrade": Situation(("status", "store member add"), "status", ("up", _interrupt_upgrade)),
    "too few members": Situation(
        ("fault damage store-0",), "fault damage store-0", ("down --delete", f"up {SMALL} --fault-injection")
    ),
    "join over a cluster": Situation(("join",)),
    "joined node": Situation(
        ("{join} --control-plane", "join 192.0.2.1:1"),
        f"up {SMALL}",
        ("down --delete", "{join}"),
        may_delete=True,
        is_second_machine=True,
    ),
    "last member of a machine": Situation(
        ("store member remove store-second-0",),
        f"up {SMALL}",
        ("down --delete", _join_control_plane),
        is_second_machine=True,
    ),
    "address of a node": Situation(
        ("join",),
        f"up {SMALL}",
        ("down --delete", "{join}", "down", _change_address),
        may_delete=True,
        is_second_machine=True,
    ),
    "address of a control plane": Situation(
        ("up",),
        before=("down --delete", _join_control_plane, "down", _change_address),
        way="If the others.*",
        is_second_machine=True,
        says="have no quorum",
    ),
    "unnamed deletion": Situation(
        ("down --delete",),
        f"up {SMALL} --no-cloud",
        way="minik8s down --name shop[^\n]*",
        may_delete=True,
        says="name it",
        neighbor="blog",
        omits_name=True,
    ),
    "unnamed removal": Situation(
        ("remove-machine 192.0.2.1 --force",),
        "store member list",
        ("down --delete", _join_control_plane, _start_another_cluster),
        "[^\n]*--name shop[^\n]*",
        is_second_machine=True,
        says="192.0.2.1",
        neighbor="blog",
        omits_name=True,
    ),
    "automatic engine": Situation(
        ("up --engine auto --stores 1 --apiservers 1 --nodes 0 --wait 0.1",),
        "up --engine process --stores 1 --apiservers 1 --nodes 0",
        ("down --delete",),
        "keeps the engine.*",
        may_delete=True,
        says="keeps the engine oci",
    ),
    "lost log": Situation(("up",), before=(_lose_log,), way="Otherwise.*", says="wal/ is gone"),
    "lost votes": Situation(
        ("up",),
        "status",
        ("down --delete", _TRIPLE, "down", _lose_unmarked_majority),
        "minority.*?Otherwise",
        says="has been part of this cluster",
    ),
    "address of the only machine": Situation(
        ("up",),
        "status",
        ("down --delete", f"{_OPEN} --stores 1", "down", _change_address),
        is_second_machine=True,
        says="which keeps the data",
    ),
    "address of a minority": Situation(
        ("up",),
        f"up {SMALL}",
        ("down --delete", _join_control_plane, _grow_hub, "down", _change_address),
        "minik8s leave.*?join again",
        by_hand=_remove_lost_machine,
        is_second_machine=True,
        says="minik8s remove-machine second on another machine",
    ),
    "next steps": Situation(("up",), "up --apiservers 2", way="next:.*"),
    "paused member": Situation(("status",), before=("up", _pause_member), way="resume what[^\n]*", says="resume what"),
    "later installation": Situation(("status",), "status", ("up", _as_started_long_ago), says="installed after"),
    "members of an earlier release": Situation(
        ("store member add",), "store member add", ("up", _as_old_release), says="too old"
    ),
    "faults of an earlier release": Situation(
        ("fault slow-disk store-0 --by 1ms --for 1s",),
        "fault slow-disk store-0 --by 1ms --for 1s",
        ("up", _as_old_release),
        says="too old",
    ),
    "slow end": Situation(
        ("down",),
        "up",
        _FORK,
        says="not ended yet",
        during=partial(patch, "minik8s.cluster.snapshots.fork_saving._WAITS_MAX", 0),
    ),
    "unwritable data": Situation(
        ("down",),
        "up",
        _FORK,
        is_disk_full=True,
        says="cannot write to",
        during=partial(patch, "minik8s.cluster.snapshots.fork_saving.full_disk_message", return_value=""),
    ),
    "members on one machine": Situation(
        ("token create --control-plane",),
        "token create --control-plane",
        ("down --delete", f"{_OPEN} --stores 2"),
        is_second_machine=True,
        says="members run on this machine",
    ),
    "removed machine": Situation(
        ("status",),
        f"up {SMALL}",
        ("down --delete", _join_control_plane, _remove_machine),
        "To use it again[^\n]*",
        is_second_machine=True,
    ),
}
