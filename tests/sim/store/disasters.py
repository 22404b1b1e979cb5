"""A store that loses all its processes at once, and an administrator who forces a new cluster from one disk.

What follows a disaster is another store, which the rules of the first world do not describe. So it runs in a world of
its own, on copies of the disks.
"""

import asyncio
import copy
import functools
import itertools
import random
from collections.abc import Iterable
from typing import Any, NamedTuple

from minik8s.store.state.state_machine import StoreStateMachine
from tests.sim.store import raft_rules
from tests.sim.store.administration import are_all_sound
from tests.sim.store.calls import Client
from tests.sim.store.files import Directory
from tests.sim.store.lost_members import LostMembers
from tests.sim.store.machines import Machine, MemberProcess, peer_url
from tests.sim.store.plan import MOMENTS
from tests.sim.store.seams import Halted
from tests.sim.store.world import World

FORCE = {"forces_new_cluster": True}
_KEEPS_LOG = "a forced cluster keeps the whole log"
_ONE_IDENTITY = "two stores never share an identity"


class Remains(NamedTuple):
    """What a machine has after a disaster: its flags, and its files."""

    peers: list[str]
    joins: bool
    root: Directory


class Disaster(NamedTuple):
    """The disks that are left, the one that the administrator chooses, and what that one must bring back."""

    remains: dict[str, Remains]
    survivor: str
    expected: StoreStateMachine
    cluster_id: int
    ahead: frozenset[str]  # the members whose disks have committed writes that the survivor lacks


def remains_of(machine: Machine) -> Remains:
    return Remains(machine.peers, machine.joins, copy.deepcopy(machine.disk.root))


def world_after(earlier: World, remains: dict[str, Remains]) -> World:
    """Return a calm world with these machines. None of them runs until `start` is called."""
    world = World(earlier.seed + (1 << 32), earlier.settings)
    world.is_restored = world.network.is_calm = True
    world.machines = {}
    for name, (peers, joins, root) in remains.items():
        machine = world.machines[name] = Machine(world, name, peers, joins=joins)
        machine.disk.root = copy.deepcopy(root)
        machine.is_installed = False
    return world


def start(machine: Machine, *, may_exit: bool = False, **flags: Any) -> MemberProcess:
    """Start a member, with `flags` as further fields of its Config."""
    machine.kill()
    machine.is_installed, machine.may_exit, machine.mistakes = True, may_exit, flags
    machine.start()
    return machine.process


async def expect_ready(world: World, rule: str, machines: list[Machine]) -> None:
    def complaint() -> str:
        return "".join(each.process.why_not_ready() if each.process else each.last_exit for each in machines)

    await world.expect(rule, complaint)


async def strike(root: Client, duration_s: float) -> Disaster | None:
    """Cut the power of all machines at a random moment. Returns None if no disk is fit to continue from."""
    world, rng = root.world, root.rng
    await asyncio.sleep(rng.uniform(1, duration_s))
    await asyncio.wait([world.next_moment(rng.choice(MOMENTS))], timeout=rng.choice((0, 1, 1)))
    cluster_ids = [process.member.service.machine.cluster_id for process in world.processes()]
    world.scheduler.tell("all machines lose power")
    for machine in world.machines.values():
        machine.kill(cuts_power=True)
    candidates = [machine for machine in world.machines.values() if machine.log.term and not machine.is_damaged]
    if not candidates or world.history.differing or not are_all_sound(world):
        return None

    survivor = rng.choice(candidates)
    term, index = survivor.log.position_with_snapshot()
    if index > survivor.log.commit_index and world.rules.is_committed(index, term):
        world.scheduler.reach("a survivor that does not know of a commit")
    if not world.rules.is_committed(index, term):
        world.scheduler.reach("a survivor with uncommitted entries")
    if index < world.rules.commit_index:
        world.scheduler.reach("a survivor that is behind")
    entries = world.rules.entries_up_to(index, term)
    expected = _state_after(entries)
    if survivor.joins and not expected.cluster_id:
        return None  # It has received nothing of the store, and refuses the flag.

    share_of_disks = rng.choice((0, 0.7, 1, 1))
    with_disk = [machine for machine in candidates if machine is survivor or rng.random() < share_of_disks]
    remains = {machine.name: Remains(machine.peers, machine.joins, Directory()) for machine in candidates}
    remains |= {machine.name: remains_of(machine) for machine in with_disk}
    ahead = frozenset(machine.name for machine in with_disk if _has_committed_more(machine, entries))
    return Disaster(remains, survivor.name, expected, max(cluster_ids, default=0), ahead)


def _state_after(entries: Iterable[bytes]) -> StoreStateMachine:
    state = StoreStateMachine()
    for entry in entries:
        for command in raft_rules.commands_of(entry):
            state.apply(command)
    return state


def _has_committed_more(machine: Machine, other_entries: list[bytes]) -> bool:
    """Whether a machine's log is committed, and changes keys after the part that it shares with another log."""
    term, index = machine.log.position_with_snapshot()
    if not machine.world.rules.is_committed(index, term):
        return False
    entries = machine.world.rules.entries_up_to(index, term)
    pairs = itertools.takewhile(lambda pair: pair[0] == pair[1], zip(entries, other_entries, strict=False))
    shared_state = _state_after(entry for entry, _ in pairs)
    return _state_after(entries).space.mvcc.revision > shared_state.space.mvcc.revision


def recover(earlier: World, disaster: Disaster) -> None:
    """Run the recovery, and add its story and its violation to those of the `earlier` world."""
    world = world_after(earlier, disaster.remains)
    world.scheduler.now_s = earlier.scheduler.now_s
    world.run(functools.partial(_force_and_grow, disaster))
    earlier.scheduler.story += world.scheduler.story
    earlier.scheduler.reached += world.scheduler.reached
    earlier.scheduler.violation = world.scheduler.violation


async def _force_and_grow(disaster: Disaster, world: World) -> None:
    root = Client(world, world.seed)
    survivor = world.machines[disaster.survivor]
    others = [machine for machine in world.machines.values() if machine is not survivor]
    lost_members = LostMembers(survivor, others, disaster.ahead, start)

    world.scheduler.tell(f"{survivor.name} is started with --force-new-cluster")
    for _ in range(root.rng.choice((0, 1, 1, 3))):
        _crash_while_forcing(survivor, root.rng)
    process = start(survivor, **FORCE)
    await world.expect(_KEEPS_LOG, lambda: not process.raft.opened.is_set() and "it does not start")
    _check_state(world, process.member.service.machine, disaster.expected)
    await expect_ready(world, "a forced cluster works", [survivor])
    world.scheduler.reach("a forced cluster")

    new_members = [await _add_empty_member(root, survivor, name) for name in ("n1", "n2")]
    world.scheduler.tell("the new cluster restarts, and the flag is left in all units")
    members = [survivor, *new_members]
    cluster_id = process.member.service.cluster_id
    for machine in members:
        machine.kill(cuts_power=root.rng.random() < 0.5)
    for machine in members:
        start(machine, **FORCE)
    await expect_ready(world, "a forced cluster works", members)

    cluster_ids = {each.name: each.member.service.cluster_id for each in world.processes()}
    sharing = sorted(name for name in cluster_ids if cluster_ids[name] == cluster_id)
    if sharing != sorted(machine.name for machine in members) or cluster_id == disaster.cluster_id:
        world.scheduler.fail(_ONE_IDENTITY, f"the old id is {disaster.cluster_id}, and the members have {cluster_ids}")
    await lost_members.expect_all_to_end()
    await expect_ready(world, "a forced cluster works", members)


def _crash_while_forcing(machine: Machine, rng: random.Random) -> None:
    """Start the member with the flag, and end it at one of its system calls."""
    calls, last_call, usual = itertools.count(), rng.randrange(30), machine.disk.before_call

    def halt(call: str) -> None:
        if next(calls) >= last_call:
            raise Halted

    machine.disk.before_call = halt
    try:
        start(machine, **FORCE)
    except Halted:
        machine.world.scheduler.reach("a crash while a cluster is forced")
    machine.disk.before_call = usual
    machine.kill(cuts_power=rng.random() < 0.6)


def _check_state(world: World, actual: StoreStateMachine, expected: StoreStateMachine) -> None:
    def contents(machine: StoreStateMachine) -> tuple[Any, ...]:
        records, _ = machine.space.mvcc.range(b"\0", b"\0")
        keys = [(record.key, record.mod_revision, record.key_value().value) for record in records]
        return keys, {lease.id: lease.ttl_s for lease in machine.space.leases}, machine.auth.records

    if contents(actual) != contents(expected):
        world.scheduler.fail(_KEEPS_LOG, f"it has {contents(actual)}, and its log gives {contents(expected)}")
    if actual.space.mvcc.compact_revision <= expected.space.mvcc.revision:
        world.scheduler.fail(_KEEPS_LOG, "it uses revisions again that the old store may have had")


async def _add_empty_member(root: Client, survivor: Machine, name: str) -> Machine:
    world = root.world
    call = await root.insist("MemberAdd", at=survivor.process, peerURLs=[peer_url(f"{name}@{name}")])
    if name not in survivor.process.raft.members:
        world.scheduler.fail("a forced cluster works", f"{call} gets {call.error}")
    machine = Machine(world, name, list(survivor.process.raft.members), joins=True)
    world.machines = {**world.machines, name: machine}
    start(machine, **FORCE)  # Its unit is a copy of the survivor's.
    await expect_ready(world, "a forced cluster works", [survivor, machine])
    return machine
