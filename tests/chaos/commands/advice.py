"""Provokes messages that advise commands, and runs these as they are printed.

The cluster `shop` is in a data directory with a space in its name. Beside it is a cluster `default`, and the default
data directory has a `default` and a `shop`, too. They and their backups must stay whole, and the advice must help.
"""

import re
import shlex
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.processes.store_data_loss_guard import mark_member_as_forked
from minik8s.kit.crypto.tls import CertificateAuthority
from tests.chaos.commands.child import Child
from tests.chaos.commands.home import SMALL, Home, Start, changes, contents

_VALUE = r"(?:'[^']*'|[^\s,;]*[^\s,;.:])"
_COMMAND = re.compile(
    rf"minik8s ((?:upgrade|up|down|leave|status|certs renew|(?:restore|store member repair) {_VALUE})"
    rf"(?: --(?:delete|store-only|force-new-cluster)| --[-a-z]+ {_VALUE})*)"
)
_VOLUME = "volumes/pvc-1/rows"
_HAS_DATA = "kubectl get configmap kept --context minik8s-shop"
_TRIPLE = "up --engine fake --stores 3 --apiservers 1 --nodes 0 --fault-injection"
_FORK = ("up", "snapshot save saved", "down --delete", "snapshot fork saved")


def _damage(*members: str) -> Callable[[Path], None]:
    def flip_bits(shop: Path) -> None:
        for member in members:
            log = min((shop / member).glob("wal/*.wal"))
            data = bytearray(log.read_bytes())
            data[5000] ^= 1
            log.write_bytes(data)

    return flip_bits


def _lose_member(shop: Path) -> None:
    shutil.rmtree(shop / "store-0")


def _lose_record(shop: Path) -> None:
    (shop / "cluster.json").unlink()


def _as_killed_fork(shop: Path) -> None:
    _lose_member(shop)
    mark_member_as_forked(shop, "store-0")


def _expire_certificate(shop: Path) -> None:
    (shop / "pki/dns.crt").unlink()
    CertificateAuthority(shop / "pki").issue("dns", user="system:coredns", days=-0.01)


@dataclass(frozen=True)
class Situation:
    """After the steps `before`, the command `lines` all advise the same. After that advice, `proof` must succeed."""

    lines: tuple[str, ...]
    proof: str = _HAS_DATA
    before: tuple[str | Callable[[Path], None], ...] = ()
    way: str = ".*"  # the part of a message with several ways that applies here
    may_delete: bool = False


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
    "no request log": Situation(("requests",), "requests", ("up",)),
    "fork": Situation(("upgrade", "store member add"), "up --stores 2", _FORK),
    "old certificate": Situation(("certs check",), "certs check", (_expire_certificate,)),
    "fixed setting": Situation(
        ("up --engine process", "up --no-cloud", "up --fault-injection", "up --nodes 300", "up --from shop.backup"),
        f"up {SMALL} --no-cloud",
        may_delete=True,
    ),
    "name of a fork": Situation(("snapshot fork saved",), "snapshot fork saved", _FORK[:2], may_delete=True),
    "killed fork": Situation(("up",), f"up {SMALL}", (_as_killed_fork,), may_delete=True),
    "lost record": Situation((f"up {SMALL}",), f"up {SMALL}", (_lose_record,), may_delete=True),
}
_SHORT = ("damaged store", "second restore", "old certificate")


def try_advice(home: Home, *, is_short: bool, only: str) -> Iterator[str]:
    for name, situation in SITUATIONS.items():
        if only in name and (name in _SHORT or not is_short):
            yield from (f"advice for {name}: {fault}" for fault in _follow_advice(home, situation))


def _follow_advice(home: Home, situation: Situation) -> Iterator[str]:
    home.prepare(Start.NOTHING)
    shop = home.path / "my data/shop"
    others = [home.shop, home.data / "default", shop.with_name("default")]
    for directory in (shop, *others):
        shutil.copytree(home.data / "other", directory, symlinks=True)
    for name in ("shop", "default"):
        others.append(shutil.copy("shop.backup", home.backups / f"{name}-20200101T000000Z.backup"))
    for step in situation.before:
        if callable(step):
            step(shop)
        else:
            done = _run(step, shop)
            assert done.code == 0, f"{step}: {done.output}"
    (shop / _VOLUME).parent.mkdir(parents=True)
    (shop / _VOLUME).write_text("rows")
    before = [contents(path) for path in others]

    messages = [_run(line, shop).output for line in situation.lines]
    advised = [_advised_commands(message, situation.way) for message in messages]
    for line, message, commands in zip(situation.lines, messages, advised, strict=True):
        if not commands or commands != advised[0]:
            yield f"{line} advises something else: {message}"
        if "--delete" in message and "this deletes" not in message:
            yield f"{line} does not say what will be lost"
    for words in advised[0]:
        if (done := Child(words).finish()).code != 0:
            yield f"{shlex.join(words)} has failed: {done.output}"

    if (done := _run(situation.proof, shop)).code != 0 or not load_cluster(shop):
        yield f"it has not helped: {done.output}"
    if not situation.may_delete and not (shop / _VOLUME).exists():
        yield "it has deleted an intact volume"
    for path, earlier in zip(others, before, strict=True):
        if changes(earlier, contents(path)):
            yield f"it has changed {path}"
    yield from (f"it has changed {name}" for name in home.harm())


def _run(line: str, shop: Path) -> Child:
    selection = [] if line.startswith("kubectl") else ["--name", shop.name, "--data-dir", str(shop.parent)]
    return Child([*line.split(), *selection]).finish()


def _advised_commands(message: str, way: str) -> list[list[str]]:
    part = re.search(way, message, re.DOTALL)
    commands = dict.fromkeys(_COMMAND.findall(part[0] if part else message))
    return [shlex.split(re.sub(r"\b(BACKUP|FILE)\b", "shop.backup", command)) for command in commands]
