"""What happens between a write whose response is lost and its retry. By chance alone, little would fit in there."""

import asyncio

from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.store import repeats
from tests.sim.store.auth_model import ROOT
from tests.sim.store.calls import Client
from tests.sim.store.client_transport import SentRequest, SimulatedTransport
from tests.sim.store.requests import PASSWORDS


async def disturb_retry(actor: Client, transport: SimulatedTransport, sent: SentRequest) -> None:
    world, rng = actor.world, actor.rng
    faults = [
        "an outage",
        *["a proxy's denial"] * 2,
        "new sessions",
        "other writes",
        "other writes",
        "an alarm",
        "a restart",
    ]
    if world.settings.has_users:
        faults += ["a change of users"] * 6
    if not sent.write and sent.method == "Txn":
        faults += ["a change of the key"] * 10
    if world.is_calm or rng.random() < 0.5:
        return
    fault = rng.choice(faults)
    world.scheduler.reach(f"{fault} before a retry")
    root = Client(world, rng.getrandbits(32))
    match fault:
        case "an outage":
            transport.down_until_s = world.loop.time() + rng.choice((0.15, 0.15, 0.4, 0.4, 2.5))
        case "a proxy's denial":
            transport.denies_next_write = True
        case "new sessions":
            for _ in range(rng.randint(1, 4)):
                await root.call("Open", patience_s=0.1)
        case "other writes":
            await root.call("DeleteRange", patience_s=0.1, key=b"a", range_end=rng.choice((b"b", b"e")))
            await repeats.repeat_writes(root)
        case "a change of the key":
            await root.call(rng.choice(("Put", "DeleteRange")), patience_s=0.1, key=sent.request.compare[0].key)
        case "an alarm":
            alarm = rng.choice((rpc.NOSPACE, rpc.NOSPACE, rpc.CORRUPT))
            await root.call("Alarm", patience_s=0.1, action="ACTIVATE", alarm=alarm, memberID=1)
            world.loop.spawn(_disarm_soon(root, alarm))
        case "a restart" if sent.call and rng.random() < 0.5:
            world.scheduler.tell(f"{sent.call.process.name} is killed before a retry")
            sent.call.process.machine.kill()
        case "a change of users":
            await _change_users(root, sent.caller.user or ROOT)


async def _disarm_soon(root: Client, alarm: int) -> None:
    await asyncio.sleep(0.15)
    await root.call("Alarm", patience_s=0.1, action="DEACTIVATE", alarm=alarm, memberID=1)


async def _change_users(root: Client, user: str) -> None:
    is_enabled = root.world.history.state.auth.is_enabled
    match root.rng.choice(("switch", "switch", "password", "user")):
        case "switch":
            await root.call("AuthDisable" if is_enabled else "AuthEnable", patience_s=0.1)
        case "password":
            await root.call("UserChangePassword", patience_s=0.1, name=user, password=root.rng.choice(PASSWORDS))
            root.world.loop.spawn(_reset_password(root, user))
        case "user":
            await root.call("UserDelete", patience_s=0.1, name=user)
            await root.call("UserAdd", patience_s=0.1, name=user, password=PASSWORDS[0])
            await root.call("UserGrantRole", patience_s=0.1, user=user, role=ROOT)


async def _reset_password(root: Client, user: str) -> None:
    await asyncio.sleep(0.2)
    await root.call("UserChangePassword", patience_s=0.1, name=user, password=PASSWORDS[0])
