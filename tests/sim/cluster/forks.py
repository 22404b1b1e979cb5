"""The processes of a simulation. What runs have in common is started once, and each run is a fork of it.

    this program: the store and the API servers ─fork─▶ for each theme: its components ─fork─▶ for each plan: the run

So no run depends on those before it. `simulator` starts this program, and sends it orders.
"""

import asyncio
import contextlib
import gc
import importlib
import logging
import os
import pkgutil
import random
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path

from tests.sim.cluster import seams, story
from tests.sim.cluster.api.traffic import TRAFFIC, add_traffic
from tests.sim.cluster.clock_faults import add_clock_faults
from tests.sim.cluster.orders import Order, Outcome
from tests.sim.cluster.plan import Plan, draw_plan
from tests.sim.cluster.report import story_of
from tests.sim.cluster.themes import THEMES
from tests.sim.cluster.world import World

_PACKAGES = ("minik8s.control.apiserver", "minik8s.control.controllers", "minik8s.node.kubelet")
_MEMORY = Path("/dev/shm")
_WARM_THEME = "replicas"
_WARM_S = 3.0


def serve(client: Connection) -> None:
    gc.disable()  # A collection would copy all pages of a fork, and end the tasks of dead processes.
    seams.install()
    for package in _PACKAGES:  # Each run would repeat a late import.
        for module in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
            if ".removed_versions" not in module.name:
                importlib.import_module(module.name)
    _warm_up()
    world = _start_world(has_raft=False)
    themes: dict[str, Connection] = {}
    reported_s = 0.0
    with contextlib.suppress(EOFError):
        while True:
            order: Order = client.recv()
            plan = add_clock_faults(add_traffic(draw_plan(order.seed, order.theme)))
            if order.kept is not None:
                plan = plan._replace(steps=tuple(plan.steps[place] for place in order.kept))
            if plan.theme not in themes:
                ours, theirs = Pipe()
                _fork(lambda: _serve_theme(world, plan.theme, theirs), closing=[client, ours, *themes.values()])  # noqa: B023
                theirs.close()
                themes[plan.theme] = ours
            themes[plan.theme].send((plan, order.shows_logs))
            outcome, used_s = themes[plan.theme].recv(), time.process_time()
            client.send(outcome._replace(cpu_s=outcome.cpu_s + used_s - reported_s))
            reported_s = used_s
    for connection in themes.values():
        connection.close()
        os.wait()


def _start_world(*, has_raft: bool) -> World:
    world = World(has_raft=has_raft)
    world.run(world.start_servers())
    return world


def _warm_up() -> None:
    """Run a few pods in a world that is then abandoned. It fills the caches of Python and of the code for all runs."""
    world, plan = _start_world(has_raft=False), draw_plan(0, _WARM_THEME)
    world.run(story.prepare(world, THEMES[_WARM_THEME]))
    steps = [step for step in plan.steps if step.action == "create" and step.at_s < _WARM_S]
    with _new_home() as home, contextlib.chdir(home):
        world.loop.spawn(story.tell(world, plan._replace(steps=tuple(steps))))
        world.run(asyncio.sleep(_WARM_S))


def _new_home() -> tempfile.TemporaryDirectory[str]:
    return tempfile.TemporaryDirectory(prefix="sim-", dir=_MEMORY if os.access(_MEMORY, os.W_OK) else None)


def _serve_theme(world: World, name: str, parent: Connection) -> None:
    if THEMES[name].has_raft:
        seams.install_for_members(world.network.settings)
        world = _start_world(has_raft=True)
    world.run(story.prepare(world, THEMES[name]))
    reported_s = 0.0
    with contextlib.suppress(EOFError):
        while True:
            plan, shows_logs = parent.recv()
            ours, theirs = Pipe()
            with _new_home() as home:
                _fork(lambda: theirs.send(_run(world, plan, home, shows_logs)), closing=[ours, parent])  # noqa: B023
                theirs.close()
                outcome = ours.recv()
                os.wait()
            used_s = sum(os.times()[:4])
            parent.send(outcome._replace(cpu_s=used_s - reported_s))
            reported_s = used_s


def _run(world: World, plan: Plan, home: str, shows_logs: bool) -> Outcome:
    os.chdir(home)
    seams.vary(random.Random(plan.seed), has_traffic=plan.theme in TRAFFIC)
    logging.getLogger("minik8s").setLevel(logging.INFO if shows_logs else logging.ERROR)
    start_s, scheduler = world.scheduler.now_s, world.scheduler
    world.run(story.tell(world, plan))
    lines = [(at_s - start_s, line) for at_s, line in story_of(world, shows_all=shows_logs) if at_s >= start_s]
    begun = sum(step.at_s <= scheduler.now_s - start_s for step in plan.steps)
    return Outcome(plan.theme, begun, scheduler.violation, lines, list(scheduler.reached), world.history.fingerprint)


def _fork(work: Callable[[], None], *, closing: list[Connection]) -> None:
    """Do some work in a child, which ends without unwinding the tasks of its world."""
    if os.fork():
        return
    try:
        for connection in closing:
            connection.close()
        work()
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(0)


if __name__ == "__main__":
    serve(Connection(int(sys.argv[1])))
    os._exit(0)
