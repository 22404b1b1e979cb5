"""One run: users work while faults strike. Then the faults end, and everything must come to rest."""

import asyncio
import math
from functools import partial
from random import Random

from tests.helpers.clocks import LoopClock
from tests.sim.cluster.api.clients import STEPS, Clients
from tests.sim.cluster.api.library import check_lease
from tests.sim.cluster.api.lifecycle import check_lifecycle
from tests.sim.cluster.api.traffic import traffic_of
from tests.sim.cluster.broken_parts import BROKEN_PARTS, check_term
from tests.sim.cluster.caches import damaged_informers, stale_informers, stale_servers
from tests.sim.cluster.clock_faults import CLOCK_FAULTS, jump_clocks
from tests.sim.cluster.connections import HeldWrite
from tests.sim.cluster.destructions import check_reasons
from tests.sim.cluster.driver_faults import DRIVER_FAULTS
from tests.sim.cluster.driver_rules import watch_driver
from tests.sim.cluster.faults import FAULTS, Fault
from tests.sim.cluster.goals import Complaint, complaints, missing_leaders
from tests.sim.cluster.history import Change
from tests.sim.cluster.limits import check_limits
from tests.sim.cluster.plan import CALM, IDLE, MISLEAD, OUTWAIT, UNDO, WAIT, Plan, Step
from tests.sim.cluster.themes import SLOW_PARTS, Theme
from tests.sim.cluster.users import User, Users
from tests.sim.cluster.weather import Lag, Refusal, lasting
from tests.sim.cluster.world import World

_BOUND_S = 200  # The longest back-offs are two minutes.
_USUAL_S = 45  # without kubelets or drivers that back off; controllers do so for up to half a minute
_QUIET_S = 5
_HOLD_MAX_S = 4  # of a write, while a user acts
_REACTION_S = 4  # An aimed fault waits this long for its write.
_MISLED_S = 1.0  # A read that is this old confirms nothing.
_PATIENCE_S = 5  # of users, for the end of faults


async def prepare(world: World, theme: Theme) -> None:
    """Bring a world whose API servers run to the start of all runs of a theme."""
    world.theme, users = theme, Users(world)
    for sample in theme.fixtures:
        await User(users, sample, Random(0)).create_all()
        await asyncio.sleep(0.5)
    for transport in users.transports.values():
        await transport.close()
    await world.start_components(theme)
    world.scheduler.story.clear()


async def tell(world: World, plan: Plan) -> None:
    rules = [
        check_lifecycle,
        check_lease,
        check_term,
        *([check_reasons, check_limits] if world.theme.controllers else ()),
    ]
    observers = [partial(rule, world) for rule in rules]
    world.history.observers += observers
    watch_driver(world)
    world.start_nodes(plan.seed)
    users, clients = Users(world), Clients(world, traffic_of(plan.theme))
    tasks, at_s = [], 0.0
    for step in plan.steps:
        if step.action in CLOCK_FAULTS:
            continue
        await asyncio.sleep(step.at_s - at_s)
        at_s = step.at_s
        world.weather.last_step_s = world.scheduler.now_s
        if step.action == IDLE:
            await asyncio.sleep(-(LoopClock().now_s() + 0.2) % 60)
        elif step.action == CALM:
            await _cancel([task for step, task in tasks if not step.is_lasting])
        elif step.action in STEPS:
            tasks.append((step, world.loop.spawn(clients.take(step))))
        elif step.action != WAIT:
            tasks.append((step, world.loop.spawn(_take_step(world, users, step))))
        elif step.is_lasting:
            await _expect_work(world, _bound_s(world.theme, plan))
        elif await _becomes_calm(world):
            await _expect_work(world)
    await asyncio.sleep(max(0.1, plan.duration_s - at_s))
    await asyncio.gather(*(task for step, task in tasks if step.action == OUTWAIT and not task.done()))
    await _cancel([task for step, task in tasks if not step.is_lasting])
    world.scheduler.tell("the users stop, and so do the faults that do not last")
    await _expect_work(world, _bound_s(world.theme, plan))
    await _cancel([task for step, task in tasks if step.is_lasting])
    world.scheduler.tell("all faults have ended")
    await _expect_rest(world, users, clients)
    if jumps := [step for step in plan.steps if step.action in CLOCK_FAULTS]:
        for observer in observers:
            world.history.observers.remove(observer)
        await world.loop.spawn(jump_clocks(world, users, jumps))  # So an exception in it is a violation.


def _bound_s(theme: Theme, plan: Plan) -> int:
    """Return the time for work beside the faults that last. Pods need many steps, and a slow part delays each."""
    parts = {step.action for step in plan.steps}.intersection(BROKEN_PARTS)
    is_quick = parts.isdisjoint(SLOW_PARTS) if theme.crowd else not theme.nodes and not theme.calls
    return _USUAL_S if parts and is_quick else _BOUND_S


async def _take_step(world: World, users: Users, step: Step) -> None:
    held = None
    if step.moment:
        try:
            held = await asyncio.wait_for(world.next_write(step.moment), _REACTION_S)
        except TimeoutError:
            return
        world.scheduler.tell(str(held))
        world.scheduler.reach(f"«{step.action}» between a read and its write")
    try:
        if step.action in FAULTS:
            world.scheduler.reach(f"the fault «{step.action}»" + " for long" * step.is_lasting)
            await FAULTS[step.action](Fault(world, step, held))
        elif step.action in BROKEN_PARTS:
            world.scheduler.reach(f"the fault «{step.action}» for long")
            await BROKEN_PARTS[step.action](world, users, step)
        elif step.action in DRIVER_FAULTS:
            await DRIVER_FAULTS[step.action](world, users, step)
        elif held and step.action == MISLEAD:
            await _mislead(world, users, step, held)
        elif held:
            with world.delaying(held.host.name, reorders=False, breaks_watches=False):
                await _interfere(world, users, step, held)
        else:
            await users.take(step)
    finally:
        if held:
            held.release()


async def _interfere(world: World, users: Users, step: Step, held: HeldWrite) -> None:
    await asyncio.sleep(0.03)  # A component can react to a step before its user has the response, and can undo it.
    action = world.loop.spawn(users.take(step, held.request))
    await asyncio.wait([action], timeout=_HOLD_MAX_S)
    await asyncio.sleep(2.5 if step.action == "delete" else 0.1)  # Pods take their time to end.


async def _mislead(world: World, users: Users, step: Step, held: HeldWrite) -> None:
    """Only a component that asks the server again can know that its reason has ceased."""
    host, start_s = held.host.name, world.scheduler.now_s
    rng = Random(step.seed)
    action = rng.choice((*[UNDO] * 4, "replace", "change"))
    reason = rng.choice(("TooManyRequests", "InternalError"))  # The second one is that of a webhook that is down.
    spared = rng.choice((held.request.resource, ""))  # A component may wait until it has seen its own writes.
    resources = [resource for resource in world.theme.resources if resource != spared]
    world.scheduler.tell(f"its writes are refused for a while, and its watches of {', '.join(resources)} are held back")
    with world.lagging(*(Lag(host, resource, math.inf) for resource in resources)):
        with lasting(world.weather.refusals, Refusal(host, reason, share=1.0, spares_reads=True)):
            held.release()
            await _interfere(world, users, step._replace(action=action), held)
            await asyncio.sleep(_MISLED_S)
        await asyncio.sleep(world.scheduler.now_s - start_s + 0.3)  # the back-off


async def _becomes_calm(world: World) -> bool:
    for _ in range(_PATIENCE_S * 4):
        if world.weather.is_calm(world.nodes):
            return True
        await asyncio.sleep(0.25)
    return False


async def _cancel(tasks: list[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.sleep(0.01)


async def _expect_work(world: World, bound_s: int = _BOUND_S) -> None:
    """Each piece of work is done within the bound, although users hold objects and one fault may go on."""
    unsolved = _work_left(world)
    for pause_s in (0.1, 0.4, 0.5, *[1] * (bound_s - 1)):
        await asyncio.sleep(pause_s)
        left = _work_left(world)
        texts = {complaint.text for complaint in left}
        unsolved = [complaint for complaint in unsolved if complaint.text in texts]
        if not left or (not unsolved and world.excuses("pods are evicted for ever", _has_churn(world))):
            return
        unsolved = unsolved or left
    _complain(world, "work is done within a bound", unsolved[0], bound_s)


def _work_left(world: World) -> list[Complaint]:
    return [*(complaints(world) if world.theme.controllers else missing_leaders(world)), *stale_informers(world)]


def _has_churn(world: World) -> bool:
    """Whether pods may be evicted and replaced for ever, as upstream does with those that tolerate a taint a while."""
    return any(
        taint["effect"] == "NoExecute" for node in world.history.now.all("Node") for taint in node["spec.taints"] or ()
    )


async def _expect_rest(world: World, users: Users, clients: Clients) -> None:
    """No work is left, all caches equal the store, and writes cease."""
    for _ in range(_BOUND_S):
        await users.tidy_up()
        await asyncio.sleep(1)
        write = next(change for change in reversed(world.history.changes) if not _is_heartbeat(change))
        left = _work_left(world)
        if write.at_s > world.scheduler.now_s - _QUIET_S:
            left.append(Complaint(f"{write.writer.host} keeps writing {write.obj}", write.obj))
        if not (left := left or [*damaged_informers(world)] or await stale_servers(world, clients)):
            return
    _complain(world, "the cluster comes to rest", left[0])


def _is_heartbeat(change: Change) -> bool:
    if change.obj.kind == "Node" and change.before and change.after:
        return change.writer.host == change.obj.name and change.before.condition("Ready") == change.after.condition(
            "Ready"
        )
    return change.obj.kind == "Lease"


def _complain(world: World, rule: str, complaint: Complaint, after_s: int = _BOUND_S) -> None:
    world.fail(rule, f"after {after_s} s, {complaint.text}", *filter(None, [complaint.obj]))
