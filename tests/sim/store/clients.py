"""What clients do. Each function is one round, which its client repeats until the faults end."""

import asyncio
from typing import Any

from minik8s.store import errors
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.store.auth_model import READ, ROOT, WRITE
from tests.sim.store.calls import Call, Caller, Client, wait_for_end
from tests.sim.store.machines import MemberProcess
from tests.sim.store.messages import key_value_of, text
from tests.sim.store.python_client import strain_python_client, use_python_client
from tests.sim.store.repeats import crowd_sessions, repeat_writes
from tests.sim.store.requests import INVALID, PASSWORDS, ROLES, USERS, Fields, Requests
from tests.sim.store.watches import WatchSession

LONG_TTL_S = 1000
_QUEUE = b"Q"


async def write(client: Client) -> None:
    requests, at = Requests(client), await client.connect()
    for _ in range(client.rng.choice((0, 0, 0, 0, 0, 1, 6))):
        await client.start("Put", at, **requests.put())
    kinds = [("Put", requests.put)] * 3 + [("Txn", requests.txn)] * 2 + [("DeleteRange", requests.delete)]
    method, draw = client.rng.choice(kinds)
    if (await _one_of(client, (method, {**draw(), "at": at}))).response and requests.chance(0.3):
        await client.start("Range", key=b"\0", range_end=b"\0")


async def read(client: Client) -> None:
    requests = Requests(client)
    for process in client.world.processes():
        if requests.chance(0.2):
            await client.start("Txn", process, **requests.txn(writable=()))
        else:
            await client.start("Range", process, **requests.range())


async def list_in_pages(client: Client) -> None:
    fields = {"at": await client.connect(), "key": b"a", "range_end": b"e", "limit": client.rng.randint(1, 2)}
    while (page := (await _one_of(client, ("Range", fields))).response) and page.more:
        fields = {"revision": page.header.revision, **fields, "key": page.kvs[-1].key + b"\0"}
        await client.pause(0.3)


async def compact(client: Client) -> None:
    await client.pause()
    revision = client.rng.choice((client.world.history.state.kv.revision, Requests(client).revision()))
    await _one_of(client, ("Compact", {"revision": revision}))


async def watch(client: Client) -> None:
    await WatchSession(client).run()


async def use_leases(client: Client) -> None:
    rng, requests = client.rng, Requests(client)
    lease = requests.lease()
    await _one_of(
        client,
        *[("LeaseGrant", {"ID": rng.choice((0, 1, 2, 3, -4)), "TTL": rng.choice((0, 2, 2, 3, 5, LONG_TTL_S))})] * 2,
        *[("LeaseTimeToLive", {"ID": lease, "keys": requests.chance(0.5)})] * 3,
        *[("Put", {**requests.put(), "ignore_lease": False, "lease": lease})] * 2,
        ("LeaseKeepAlive", {"ID": lease}),
        ("LeaseRevoke", {"ID": lease}),
        ("LeaseLeases", {}),
    )


async def renew_late(client: Client) -> None:
    """Renew a lease, or replace it, just when the leader finds it expired."""
    if not (lease := (await _one_of(client, ("LeaseGrant", {"TTL": 2}))).response):
        return
    await client.start("Put", **{**Requests(client).put(), "ignore_lease": False, "lease": lease.ID})
    await asyncio.sleep(1.8)
    expiry = client.world.next_moment("lets a lease expire")
    await asyncio.wait([expiry], timeout=client.rng.uniform(0, 1.6))
    at = await client.connect()
    await client.start("LeaseTimeToLive", at, ID=lease.ID)
    if client.rng.random() < 0.7:
        await client.start("LeaseKeepAlive", at, ID=lease.ID)
    else:
        await client.start("LeaseRevoke", at, ID=lease.ID)
        await client.start("LeaseGrant", at, ID=lease.ID, TTL=3)


async def contend(client: Client) -> None:
    """Several sessions wait in one queue, for the lock or to be elected."""
    await asyncio.gather(*(_hold(Client(client.world, client.rng.getrandbits(32))) for _ in range(3)))


async def observe(client: Client) -> None:
    world, seen = client.world, [None]

    async def on_response(response: Any) -> None:
        seen.append(leader := key_value_of(response.kv))
        if not any(state.first_in_queue(_QUEUE) == leader for state in world.history.states_since(call.position)):
            world.scheduler.fail("one holder of a lock", f"{call} shows {leader}, which did not lead")
        if not world.judge.was_permitted(call.caller.user, "Observe", call.request, call.position):
            world.scheduler.fail("permissions", f"{call} shows {leader}")
        await client.pause()

    def complaint() -> str | None:
        is_owed = not call.done.is_set() and call.process.machine in world.members()
        return f"{call} misses a leader" if is_owed and world.history.state.first_in_queue(_QUEUE) != seen[-1] else None

    call = await client.start("Observe", on_response=on_response, name=_QUEUE)
    while not (world.is_calm or call.done.is_set()):
        await contend(client)
    if not call.done.is_set():
        key = b"%s/last %d" % (_QUEUE, client.rng.getrandbits(32))
        root = Client(world, client.rng.getrandbits(32))
        await root.insist("Put", key=key, lease=(lease := await _open_session(root, LONG_TTL_S)))
        await world.expect(
            "every waiter gets its answer", lambda: world.history.state.kv.get(text(key)) and complaint()
        )
        await _close_session(root, lease)
    call.lose_connection()


async def _open_session(client: Client, ttl_s: int) -> int:
    await client.insist("LeaseGrant", ID=(lease := client.rng.getrandbits(40) + 9), TTL=ttl_s)
    return lease


async def _close_session(client: Client, lease: int) -> None:
    while (await client.insist("LeaseRevoke", ID=lease)).error == errors.CORRUPT.text:
        await client.pause()


async def _hold(client: Client) -> None:
    rng, world = client.rng, client.world
    lease = await _open_session(client, rng.choice((2, LONG_TTL_S, LONG_TTL_S))) if rng.random() < 0.9 else 0
    method, value = rng.choice((("Lock", {}), ("Campaign", {"value": b"first"})))
    call = await client.call(method, name=_QUEUE, lease=lease, patience_s=0.2, **value)
    if not call.done.is_set() and rng.random() < 0.8:
        world.on_moment("has a waiter for a lock", call.process.machine)
        if lease and rng.random() < 0.2:
            await _end_waiting_session(client, call, lease)
        await call.done.wait()
    call.lose_connection()
    if call.response:
        world.scheduler.reach("a lock that is acquired")
        key = call.response.key if method == "Lock" else call.response.leader.key
        holders = [state.first_in_queue(_QUEUE) for state in world.history.states_since(call.position)]
        if text(key) not in [holder.key for holder in holders if holder]:
            world.scheduler.fail("one holder of a lock", f"{call} returns while the holder is {holders[0]}")
        await client.pause(2)
        await (
            client.call("Unlock", key=key, patience_s=1) if method == "Lock" else _lead(client, call.response.leader)
        )
    await _close_session(client, lease)


async def _end_waiting_session(client: Client, call: Call, lease: int) -> None:
    """A waiter whose session ends must hear of it at once, and not only when its turn has come."""
    history, process = client.world.history, call.process
    own = history.at_index(process.applied_index).kv.get(text(b"%s/%x" % (_QUEUE, lease)))

    def check(idle_times: int = 0) -> None:
        holder = history.at_index(process.applied_index).first_in_queue(_QUEUE)
        if not holder or holder.create_revision >= own.create_revision or call.done.is_set():
            return
        if idle_times == 3:
            client.world.scheduler.fail("every waiter gets its answer", f"{call} outlasts its session")
        # The waiter may be within a read of the queue, whose steps take turns with those of all other long reads.
        process.call_later(0.01, check, 0 if process.member.service.step_runner.is_busy() else idle_times + 1)

    if own and (await client.call("LeaseRevoke", at=process, ID=lease)).response:
        client.world.scheduler.reach("a waiter whose session ends")
        if history.at_index(process.applied_index).kv.get(own.key) is None:
            process.call_soon(check)


async def _lead(client: Client, leader: Any) -> None:
    """Proclaim and resign in any order, also with the key of an earlier campaign."""
    history, fail, key = client.world.history, client.world.scheduler.fail, text(leader.key)
    for method in client.rng.choices(("Proclaim", "Resign", "Campaign", "Leader"), k=3):
        value = b"%x" % client.rng.getrandbits(24)
        fields = {
            "Proclaim": {"leader": leader, "value": value},
            "Resign": {"leader": leader},
            "Campaign": {"name": _QUEUE, "lease": leader.lease, "value": value},
            "Leader": {"name": _QUEUE},
        }[method]
        call = await client.call(method, patience_s=0.5, **fields)
        versions = [state.kv.get(key) for state in history.states_since(call.position)]
        values = [kv.value if kv and kv.create_revision == leader.rev else None for kv in versions]
        if method == "Proclaim" and call.response and text(value) not in values:
            fail("one holder of a lock", f"{call} succeeds, but the leader has no such value")
        if ((method == "Resign" and call.response) or call.error == errors.ELECTION_NOT_LEADER.text) and all(values):
            fail("one holder of a lock", f"after {call}, that leader is still in office")


async def manage_users(client: Client) -> None:
    rng, auth = client.rng, client.world.history.state.auth
    if auth.is_enabled or ROOT in auth.roles_of(ROOT):
        await _one_of(client, Requests(client).auth_change(), *[("AuthEnable", {})] * (not auth.is_enabled))
        return
    at = await client.connect()
    for user, role in zip((*USERS, ROOT), (*ROLES, ROOT), strict=True):
        await client.start("RoleAdd", at, name=role)
        await client.call("UserAdd", at=at, patience_s=1, name=user, password=PASSWORDS[0])
        for access in (READ, WRITE):
            keys = {"key": rng.choice((b"Q", b"a", b"ab")), "range_end": rng.choice((b"c", b"d", b"e", b"\0"))}
            await client.start("RoleGrantPermission", at, name=role, perm={"permType": access, **keys})
        await client.call("UserGrantRole", at=at, patience_s=1, user=user, role=role)
    await client.pause(rng.choice((0.1, 0.1, 5)))
    await _one_of(client, ("AuthEnable", {}))


async def act_as_user(client: Client) -> None:
    """Do what other clients do, with fewer permissions, while root changes them."""
    rng, world = client.rng, client.world
    await manage_users(Client(world, rng.getrandbits(32)))
    if client.caller.user == ROOT or rng.random() < 0.2:
        client.caller = Caller(user := rng.choice((*USERS, *USERS, "")))
        if rng.random() < 0.6:
            known = world.history.state.auth.users.get(user)
            await _log_in(client, user, rng.choice((*[known.password or ""] * 3, *PASSWORDS)) if known else "")
    if client.caller.token and rng.random() < 0.1:
        world.loop.spawn(_let_token_expire(Client(world, rng.getrandbits(32)), client.caller.user))
    if rng.random() < 0.2:
        world.loop.spawn(watch(client))
    await read(client)
    await rng.choice((write, write, repeat_writes, repeat_writes, use_leases, inspect, inspect, manage_users))(client)


async def _log_in(client: Client, user: str, password: str) -> Call:
    at = await client.connect()
    if client.rng.random() < 0.4:  # The password changes while the member verifies it.
        other = PASSWORDS[password == PASSWORDS[0]]
        await Client(client.world).start("UserChangePassword", at, name=user, password=other)
    call = await _one_of(client, ("Authenticate", {"at": at, "name": user, "password": password}))
    if call.response:
        client.caller = call.logged_in_caller()
    return call


async def _let_token_expire(client: Client, user: str) -> None:
    world = client.world
    ttl_s = world.settings.flags.get("token_ttl_s")
    if ttl_s and (login := await _log_in(client, user, PASSWORDS[0])).response:
        await asyncio.sleep(ttl_s)
        call = await client.call("UserGet", at=login.process, name=user)
        needs_token = all(state.auth.is_enabled for state in world.history.states_since(call.position))
        if call.response and call.process is login.process and needs_token:
            world.scheduler.fail("permissions", f"{call} succeeds with an expired token")


async def inspect(client: Client) -> None:
    rng, requests = client.rng, Requests(client)
    method, fields, error = rng.choice(INVALID)
    (await client.start(method, **fields)).expected_error = error.text
    revision = rng.choice((0, requests.revision()))
    for process in client.world.processes():
        await client.start("HashKV", process, revision=revision)
    await _one_of(
        client,
        *((method, {}) for method in ("Status", "Hash", "Defragment", "AuthStatus", "UserList", "RoleList")),
        ("Alarm", {"alarm": rng.randint(0, 2)}),
        ("Alarm", {"action": rpc.AlarmRequest.DEACTIVATE, "alarm": rpc.NOSPACE}),
        ("Compact", {"revision": revision or 1}),
        ("Leader", {"name": rng.choice((_QUEUE, b"b"))}),
        ("MemberList", {"linearizable": requests.chance(0.5)}),
        ("UserGet", {"name": rng.choice(USERS)}),
        ("RoleGet", {"role": rng.choice((*ROLES, ROOT))}),
    )


async def greet(client: Client, process: MemberProcess) -> None:
    """Ask a member as soon as it listens, when it knows least."""
    state = client.world.history.state
    for lease in list(state.ttls_s)[:1]:
        await client.start("LeaseTimeToLive", process, ID=lease)
    client.caller = Caller(client.rng.choice(("", "", *USERS)))
    for is_local in (True, False):
        await client.start("Range", process, serializable=is_local, **Requests(client).keys())
    if state.auth.is_enabled:
        await WatchSession(client).run(process)


async def _one_of(client: Client, *choices: tuple[str, Fields]) -> Call:
    method, fields = client.rng.choice(choices)
    call = await client.start(method, **fields)
    await wait_for_end(call, 0.3)
    if client.rng.random() < 0.1:
        call.lose_connection()
    return call


CLIENTS = {
    work.__name__: work
    for work in (
        write,
        read,
        list_in_pages,
        compact,
        watch,
        use_leases,
        renew_late,
        contend,
        observe,
        act_as_user,
        inspect,
        repeat_writes,
        crowd_sessions,
        use_python_client,
        strain_python_client,
    )
}
