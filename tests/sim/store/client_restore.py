"""The Python client while its store is restored, with a watch, a lock and a write in flight."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

from minik8s.store import client as api
from tests.sim.store.calls import Client
from tests.sim.store.client_transport import SentRequest
from tests.sim.store.python_client import PythonProgram


async def outlast_restore(actor: Client, restore: Callable[[], Awaitable[None]]) -> None:
    world = actor.world
    program = PythonProgram(actor)
    restored = asyncio.Event()

    def require(condition: object, complaint: str) -> None:
        if not condition:
            world.scheduler.fail("a client follows a restore", f"after a restore, the Python client's {complaint}")

    async def restore_in_flight(sent: SentRequest) -> None:
        program.transport.meanwhile = None
        await restore()
        restored.set()

    async with program.client as client:
        lock = watch = None
        with contextlib.suppress(api.StoreError):
            if actor.rng.random() < 0.6:
                lock = await client.lock("restored", ttl_s=900)
            if actor.rng.random() < 0.6:
                watch = await client.watch("quiet")
        before = await program.call("put", "before", "")
        await asyncio.sleep(1)  # The client looks at its other endpoints.
        if not before.result or not before.writes[-1].write:
            await restore()
            return
        in_flight = None
        if actor.rng.random() < 0.6:
            program.transport.meanwhile = restore_in_flight
            program.transport.loses_next_response = True
            in_flight = await program.call("put", "in flight", "", timeout_s=15)
            await restored.wait()
        else:
            await restore()
        if not world.is_restored:
            return
        world.scheduler.reach("a restore under the Python client")
        if in_flight:
            require(isinstance(in_flight.error, api.OutcomeUnknown), f"{in_flight}")
        for key in ("first", "second"):
            program.transport.loses_next_response = True
            after = await program.call("put", key, "", timeout_s=10)
            is_excused = key == "first" and isinstance(after.error, api.OutcomeUnknown)  # It has not noticed it yet.
            require(after.result or is_excused or "space exceeded" in str(after), f"{after}")
        for key in ("in flight", "first", "second"):
            kv = await client.get(key)
            require(not kv or kv.version == 1, f"put is applied twice: {kv}")
        if lock:
            require(not lock.is_held, "lock is still held")
            locked = await program.call("put", "locked", "", lock=lock)
            require(isinstance(locked.error, api.LockLost), f"{locked} under an old lock")
        if watch:
            require(await _is_compacted(watch), "watch goes on")


async def _is_compacted(watch: api.AsyncWatch) -> bool:
    for _ in range(3):
        try:
            await watch.poll(2)
        except api.StoreUnavailable:
            continue
        except api.Compacted:
            return True
    return False
