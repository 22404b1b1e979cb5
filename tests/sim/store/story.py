"""One run: clients work while faults strike. Then the faults end, and everything must come to a good end."""

import asyncio
import functools
import math
from collections.abc import Collection

from minik8s.store import errors
from minik8s.store.backups import restore_member_data
from minik8s.store.initial_cluster import InitialCluster
from tests.sim.store import administration, clients, disasters, repeats, replacements
from tests.sim.store.auth_model import ROOT
from tests.sim.store.calls import Caller, Client, wait_for_end
from tests.sim.store.client_restore import outlast_restore
from tests.sim.store.committed_history import Write
from tests.sim.store.faults import FAULTS
from tests.sim.store.machines import Machine, peer_url
from tests.sim.store.messages import key_value_of
from tests.sim.store.mistakes import MISTAKES
from tests.sim.store.plan import Actor, Plan, draw_plan
from tests.sim.store.python_client import client_seams
from tests.sim.store.raft_rules import is_majority
from tests.sim.store.reversals import REVERSALS
from tests.sim.store.world import World

_TROUBLES = FAULTS | REVERSALS | administration.ADMINISTRATION | MISTAKES
_ALL_KEYS = {"key": b"\0", "range_end": b"\0"}
_LAST_PHASE_S = 2


def plan_of(seed: int, *, members: int | None = None, duration_s: float | None = None, theme: str = "") -> Plan:
    kinds = [kind for kind in clients.CLIENTS if "python_client" not in kind]  # Themes and plans add those.
    return draw_plan(seed, kinds, list(_TROUBLES), members, duration_s, theme)


def simulate(plan: Plan) -> World:
    """Run a plan. The world's scheduler has the violation, if there is one."""
    world = World(plan.seed, plan.settings)
    disaster = world.run(functools.partial(_tell, plan), client_seams())
    if disaster:
        disasters.recover(world, disaster)
    return world


async def _tell(plan: Plan, world: World) -> disasters.Disaster | None:
    spawn, root = world.loop.spawn, Client(world, plan.seed)
    keepers = [spawn(_keep_members_running(Client(world, plan.seed))), spawn(_look_after(Client(world, plan.seed)))]
    workers = [spawn(_work(world, actor)) for actor in plan.actors if actor.kind in clients.CLIENTS]
    troubles = [spawn(_strike(world, actor)) for actor in plan.actors if actor.kind in _TROUBLES]
    if plan.settings.ends_in_disaster:
        return await disasters.strike(root, plan.duration_s)
    if plan.settings.replaces_members:
        replacing = spawn(replacements.replace_three_members(Client(world, plan.seed)))
        await world.expect("a member can be replaced", lambda: not replacing.done() and "not yet", within_s=240)
    await asyncio.sleep(max(0, plan.duration_s - _LAST_PHASE_S - world.loop.time()))
    lost = await _draw_minority(root) if root.rng.random() < 0.5 else await asyncio.sleep(_LAST_PHASE_S, [])
    _end_faults(world, troubles)
    ending = spawn(_come_to_rest(plan, root, workers, lost))
    while not ending.done():
        if _has_lost_majority(world):
            world.scheduler.reach("a majority that is lost for good")
            return None
        await asyncio.wait([ending], timeout=1)
    for check in world.last_checks:
        check()
    is_restored = root.rng.random() < plan.settings.restores and not (
        world.history.differing or world.history.state.alarms
    )
    for keeper in keepers:
        keeper.cancel()
    if is_restored and not _short_leases(world):
        restoration = spawn(outlast_restore(root, functools.partial(_restore_cluster, root)))
        await world.expect("a restored store works", lambda: not restoration.done() and "it does not answer")
    return None


async def _work(world: World, actor: Actor) -> None:
    client = Client(world, actor.seed)
    client.caller = Caller(needs_leader=client.rng.random() < 0.2)
    while not world.is_calm:
        await clients.CLIENTS[actor.kind](client)
        await client.pause()


async def _strike(world: World, actor: Actor) -> None:
    client = Client(world, actor.seed)
    await asyncio.sleep(actor.at_s)
    if actor.moment:
        machine = await world.next_moment(actor.moment)
        world.scheduler.tell(f"{machine.name} {actor.moment}")
        world.scheduler.reach(f"a fault when a member {actor.moment}")
    else:
        leader = world.leader()
        machine = leader.machine if leader and client.rng.random() < 0.4 else client.rng.choice(world.members())
    if world.machines[machine.name] is machine:
        await _TROUBLES[actor.kind](client, machine)


async def _keep_members_running(root: Client) -> None:
    """Start what is down. Until the faults end, that includes removed members that do not know it."""
    world, greeted = root.world, set()
    while True:
        await asyncio.sleep(0.05)
        for machine in list(world.machines.values()):
            if not (process := machine.process):
                is_leftover = machine.log.term and not world.is_calm and not machine.is_damaged
                if machine.down_until_s <= world.loop.time() and (is_leftover or world.may_be_member(machine.name)):
                    _start(root, machine)
            elif world.is_calm and not world.may_be_member(machine.name):
                machine.kill()
            elif process.resolve and process not in greeted:
                greeted.add(process)
                world.loop.spawn(clients.greet(Client(world, root.rng.getrandbits(32)), process))


def _start(root: Client, machine: Machine) -> None:
    if not machine.is_installed:
        return
    if machine.joins and not machine.log.term:
        machine.peers = sorted({machine.name, *machine.world.rules.configurations[-1].members})
        if root.rng.random() < 0.3:  # A new member needs no token.
            peer_urls = machine.peer_urls or {name: (peer_url(name),) for name in machine.peers}
            machine.mistakes = {"cluster": InitialCluster("", peer_urls)}
    machine.world.scheduler.tell(f"{machine.name} starts")
    machine.start()


async def _look_after(root: Client) -> None:
    while True:
        await asyncio.sleep(1)
        await administration.disarm_alarms(root)
        for machine in root.world.members():
            if _needs_repair(machine) and (root.world.is_calm or root.rng.random() < 0.8):
                await administration.repair(root, machine)


def _needs_repair(machine: Machine) -> bool:
    if machine.has_forgotten or machine.was_removed:
        return True
    return bool(
        (machine.is_damaged and machine.last_exit) or (machine.process and machine.process.raft.life.facts.damage)
    )


def _has_lost_majority(world: World) -> bool:
    sound = [name for name, machine in world.machines.items() if not _needs_repair(machine)]
    return not all(is_majority(sound, possible.voters) for possible in world.rules.possible_configurations())


def _end_faults(world: World, troubles: list[asyncio.Task[None]]) -> None:
    world.scheduler.tell("the faults end")
    world.network.is_calm = True
    for trouble in troubles:
        trouble.cancel()
    for machine in world.machines.values():
        machine.trap, machine.down_until_s, machine.stalled_until_s = None, 0, 0


async def _draw_minority(root: Client) -> list[Machine]:
    """Members that the others can do without. If an election comes soon, one of them is in the middle of it."""
    world = root.world
    moment = world.next_moment(root.rng.choice(("asks for votes", "votes", "becomes leader", "becomes leader")))
    await asyncio.wait([moment], timeout=_LAST_PHASE_S)
    configuration, *pending = world.rules.possible_configurations()
    if pending or not administration.are_all_sound(world) or world.open_changes():
        return []
    voters = [world.machines[name] for name in sorted(configuration.voters)]
    root.rng.shuffle(voters)
    voters.sort(key=lambda machine: not (moment.done() and machine is moment.result()))
    return voters[: (len(voters) - 1) // 2]


async def _work_without(root: Client, lost: list[Machine]) -> None:
    """A majority must be enough. If all members return, a fault of one is hidden by the others."""
    world = root.world
    for machine in lost:
        world.scheduler.tell(f"{machine.name} is down, and the others must work without it")
        machine.kill(cuts_power=root.rng.random() < 0.5)
        machine.down_until_s = math.inf
    if root.rng.random() < 0.5:
        world.scheduler.tell("they are killed, too, and start again")
        for process in world.processes():
            process.machine.kill()
    world.scheduler.reach("a majority that is left alone")
    await world.expect("a majority works", lambda: _laggards(world, without=lost), within_s=25)
    for machine in lost:
        machine.down_until_s = 0


async def _come_to_rest(plan: Plan, root: Client, workers: list[asyncio.Task[None]], lost: list[Machine]) -> None:
    world = root.world

    def waiters() -> list[str]:
        return [*map(str, world.open_calls()), *("a client" for worker in workers if not worker.done())]

    if lost:
        await _work_without(root, lost)
    await world.expect("every member catches up", lambda: _laggards(world), within_s=25)
    await world.expect("every waiter gets its answer", waiters, within_s=40)
    if root.rng.random() < 0.3 or len(world.members()) == 1:  # Waiting costs heartbeats.
        await world.expect("a lease expires", lambda: _short_leases(world))
        await _let_sessions_age(world)
    await world.expect("a state that differs is noticed", lambda: _differing_members(world))
    if any(actor.kind == "spoil_snapshot" for actor in plan.actors):
        await administration.spoil_snapshot(root)
        await world.expect("every member catches up", lambda: _laggards(world), within_s=10)
    workers.append(world.loop.spawn(_ask_all_members(root)))
    await world.expect("every member answers", waiters)
    await world.expect("an ended call leaves nothing behind", lambda: _leftovers(world))


async def _let_sessions_age(world: World) -> None:
    ticks = world.history.state.sessions.ticks

    def complaint() -> object:
        sessions = world.history.state.sessions
        return sessions.by_id and sessions.ticks == ticks and "the sessions get no older"

    await world.expect("a session expires", complaint, within_s=10)


def _laggards(world: World, without: Collection[Machine] = ()) -> list[str]:
    complaints = []
    for machine in [machine for machine in world.members() if machine not in without]:
        if not (process := machine.process):
            complaints.append(f"{machine.name} is down: {machine.last_exit}")
        elif (why := process.why_not_ready()) or process.applied_index < world.rules.commit_index:
            complaints.append(
                f"{machine.name} is at entry {process.applied_index} of {world.rules.commit_index}: {why}"
            )
    return complaints


def _leftovers(world: World) -> list[str]:
    """What counts against a limit would one day make a member refuse its clients."""
    services = {process.name: process.member.service for process in world.processes()}
    counts = {name: (each.pending, each.hub.watcher_count, len(each.streams)) for name, each in services.items()}
    return [f"{name} counts {each} proposals, watchers and streams" for name, each in counts.items() if any(each)]


def _differing_members(world: World) -> list[str]:
    """Only a minority can be told from the others, and only by a later comparison."""
    if not world.history.differing or not world.settings.flags.get("corrupt_check_interval_s"):
        return []
    differing = []
    for process in world.processes():
        leases = process.member.service.machine.space.leases
        if any(lease.ttl_s > clients.LONG_TTL_S for lease in leases) and not process.why_not_ready():
            differing.append(process.name)
    return differing if 2 * len(differing) < len(world.rules.configurations[-1].voters) else []


def _short_leases(world: World) -> dict[int, int]:
    return {lease: ttl_s for lease, ttl_s in world.history.state.ttls_s.items() if ttl_s < clients.LONG_TTL_S}


async def _ask_all_members(root: Client) -> None:
    """Let the judge see the whole state of each member."""
    world = root.world
    for machine in world.members():
        await root.insist("Put", at=machine.process, key=b"end")
    state = world.history.state
    questions = [
        *(("Range", {**_ALL_KEYS, "revision": revision}) for revision in (0, max(1, state.kv.compact_revision))),
        *((method, {}) for method in ("HashKV", "LeaseLeases", "Alarm", "AuthStatus")),
        *(("LeaseTimeToLive", {"ID": lease, "keys": True}) for lease in state.ttls_s),
        *(("UserGet", {"name": name}) for name in state.auth.users),
        *(("RoleGet", {"role": name}) for name in state.auth.roles),
    ]
    for machine in world.members():
        for method, fields in questions:
            await root.start(method, machine.process, **fields)
        for caller, write in _last_writes(world) if machine.process and machine.process.resolve else ():
            repeats.send(machine.process, caller, write)


def _last_writes(world: World) -> list[tuple[Caller, Write]]:
    return [
        (Caller(session.user or ROOT), world.history.writes[session_id, session.number, session.checksum])
        for session_id, session in world.history.state.sessions.by_id.items()
        if session.number
    ][-3:]


async def _restore_cluster(root: Client) -> None:
    """Replace the cluster by one from a backup, or from the files that a power cut has left."""
    world, old = root.world, root.world.members()
    position = world.history.position_of_index[min((process.applied_index for process in world.processes()), default=0)]
    is_rescue = root.rng.random() < 0.5 and not any(machine.is_damaged for machine in old)
    if not (backup := await administration.take_backup(root, is_slow=False)):
        return
    for machine in world.machines.values():
        machine.kill(cuts_power=True)
    world.is_restored = True
    world.scheduler.reach("a restored cluster")
    # It has the first member's address. With the same members, it has the old cluster id, too.
    names = root.rng.choice(([machine.name for machine in old], [old[0].name, "r1", "r2"]))
    world.seed += 1 << 32  # for other random numbers than the old members had
    world.machines = {name: Machine(world, name, names) for name in names}
    folders = [world.machines[name].data_dir for name in names[: root.rng.randint(len(names) // 2 + 1, len(names))]]
    if is_rescue:
        restore_member_data.create_from_stopped_members({lost.name: lost.data_dir for lost in old}, folders, ())
    else:
        restore_member_data.create_from_backup(backup, folders, ())
    for machine in world.machines.values():
        machine.start()
    await world.expect(
        "a restored store works", lambda: "".join(process.why_not_ready() for process in world.processes())
    )
    for process in world.processes():
        response = (await root.insist("Range", at=process, **_ALL_KEYS)).response
        keys = tuple(map(key_value_of, response.kvs))
        is_whole = any(state.kv.keys == keys for state in world.history.states_since(position))
        if not is_whole or response.header.revision <= world.history.state.kv.revision:
            world.scheduler.fail("a restored store works", f"{process.name} has {keys} at {response.header.revision}")
        for caller, write in [] if world.settings.lacks_sessions else _last_writes(world):
            await wait_for_end(call := repeats.send(process, caller, write), None)
            if call.error != errors.SESSION_NOT_FOUND.text and not call.is_unavailable:
                world.scheduler.fail("a restored store works", f"{call} gets {call.error or 'a response'}")
