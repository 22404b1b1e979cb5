"""Users, tokens and permissions: what a comparison with one member of etcd cannot show, or an old etcd gets wrong."""

import asyncio
import io
import random
import ssl
from typing import Any

import pytest

from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.store import errors
from minik8s.store.backups import backup, restore_member_data
from minik8s.store.errors import EtcdError, EtcdErrorKind
from minik8s.store.in_process_store import LocalStore
from minik8s.store.services.auth import AuthService
from minik8s.store.services.callers import CallerIdentifier
from minik8s.store.state import commands
from minik8s.wire.etcd import auth_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.store.leases import World
from tests.store.users import Call, add_users, enable_auth, log_in


async def error_of(awaitable: Any) -> EtcdErrorKind:
    with pytest.raises(EtcdError) as caught:
        await awaitable
    return caught.value.kind


async def read(world: World, caller: Any, key: bytes = b"team/a", range_end: bytes = b"") -> None:
    await world.service.range(rpc.RangeRequest(key=key, range_end=range_end).SerializeToString(), caller)


def record_commands(world: World) -> list[bytes]:
    log: list[bytes] = []
    propose = world.consensus.propose

    async def recording(command: bytes) -> Any:
        log.append(command)
        return await propose(command)

    world.consensus.propose = recording
    return log


@scenario
async def test_lease_with_keys_of_others_cannot_be_renewed_revoked_or_listed():
    world = World()
    service = world.service
    await world.grant(7, 60)
    await world.put(b"other", 7)
    await enable_auth(service)
    for call in (
        service.lease_keep_alive(rpc.LeaseKeepAliveRequest(ID=7), "alice"),
        service.lease_revoke(rpc.LeaseRevokeRequest(ID=7), "alice"),
        service.lease_time_to_live(rpc.LeaseTimeToLiveRequest(ID=7, keys=True), "alice"),
        service.lease_leases(rpc.LeaseLeasesRequest(), "alice"),
    ):
        assert await error_of(call) == errors.PERMISSION_DENIED
    assert (await service.lease_time_to_live(rpc.LeaseTimeToLiveRequest(ID=7), "alice")).TTL == 60
    async with world:
        await world.pass_s(0)
        await world.pass_s(60)
    assert world.keys() == [], "a lease expires without a user"


@scenario
async def test_write_that_follows_the_loss_of_its_permission_in_the_log_is_refused():
    world = World()
    await enable_auth(world.service)
    revoke = rpc.AuthUserRevokeRoleRequest(name="alice", role="team").SerializeToString()
    write = asyncio.create_task(world.service.put(rpc.PutRequest(key=b"team/a").SerializeToString(), "alice"))
    await asyncio.sleep(0)  # The write is proposed, and not yet applied.
    world.machine.apply(commands.as_user("root", commands.auth_command("UserRevokeRole", revoke)))
    assert await error_of(write) == errors.PERMISSION_DENIED


@scenario
async def test_write_that_is_overtaken_by_auth_enable_is_executed_once_as_its_user():
    world = World()
    await add_users(world.service)
    request = rpc.PutRequest(key=b"team/a").SerializeToString()
    known, anonymous = (asyncio.create_task(world.service.put(request, user)) for user in ("alice", ""))
    await asyncio.sleep(0)
    world.machine.apply(commands.auth_command("AuthEnable", b""))
    await known
    assert await error_of(anonymous) == errors.USER_EMPTY
    assert world.service.mvcc.get(b"team/a").version == 1


@scenario
async def test_token_expires_when_it_is_not_used():
    world = World()
    await enable_auth(world.service)
    alice = await log_in(world.service, "alice")
    for _ in range(3):
        world.clock.at_s += 299
        await read(world, alice)
    world.clock.at_s += 300
    assert await error_of(read(world, alice)) == errors.INVALID_AUTH_TOKEN


@scenario
async def test_log_has_no_password_and_no_token_and_its_old_tokens_are_not_revived():
    world = World()
    log = record_commands(world)
    await enable_auth(world.service)
    alice = await log_in(world.service, "alice")
    assert not [command for command in log if b"secret" in command or alice.metadata[0][1].encode() in command]
    follower, restarted = World(), World()
    restarted.clock.at_s += 3600
    for command in log:
        follower.machine.apply(command)
        restarted.machine.apply(command)
    await read(follower, alice)
    assert await error_of(read(restarted, alice)) == errors.INVALID_AUTH_TOKEN


@scenario
async def test_token_ends_when_a_snapshot_brings_a_new_password():
    world, leader = World(), World()
    await enable_auth(world.service)
    alice = await log_in(world.service, "alice")
    leader.machine.restore(world.machine.snapshot())
    change = rpc.AuthUserChangePasswordRequest(name="alice", password="new")
    await AuthService(leader.service).change("UserChangePassword", change, "root")
    world.machine.restore(leader.machine.snapshot())
    assert await error_of(read(world, alice)) == errors.INVALID_AUTH_TOKEN


@scenario
async def test_permission_ends_when_a_snapshot_brings_its_revocation():
    world, leader = World(), World()
    await enable_auth(world.service)
    await read(world, "alice")
    leader.machine.restore(world.machine.snapshot())
    change = rpc.AuthUserRevokeRoleRequest(name="alice", role="team")
    await AuthService(leader.service).change("UserRevokeRole", change, "root")
    world.machine.restore(leader.machine.snapshot())
    assert await error_of(read(world, "alice")) == errors.PERMISSION_DENIED


@scenario
async def test_backup_keeps_users_passwords_and_permissions(tmp_path):
    world, restored = World(), World()
    await world.put(b"dropped", 0)
    await enable_auth(world.service)
    saved = io.BytesIO(b"".join(backup.encode_backup(world.machine)))
    restore_member_data.create_from_backup(saved, [tmp_path], [(b"dropped", b"")])
    state = restore_member_data.read_stopped_member(tmp_path, "local").machine
    restored.machine.restore(state.snapshot())
    assert restored.keys() == []
    alice = await log_in(restored.service, "alice")
    await read(restored, alice)
    assert await error_of(read(restored, alice, b"other")) == errors.PERMISSION_DENIED
    assert await error_of(read(restored, Call())) == errors.USER_EMPTY
    fork = LocalStore(clock=world.clock, rng=random.Random(1))
    fork.restore(state)
    assert (await fork.put(rpc.PutRequest(key=b"other"))).header.revision


@pytest.mark.parametrize(
    ("key", "range_end", "is_permitted"),
    [
        (b"team/", b"team0", True),
        (b"team/a", b"u", True),
        (b"team/a", b"u\0", False),
        (b"team", b"team0", False),
        (b"team/", b"\0", False),
        (b"x", b"\0", True),
        (b"inbox", b"", False),
    ],
)
@scenario
async def test_adjacent_permissions_cover_a_range_together(key, range_end, is_permitted):
    world = World()
    await enable_auth(world.service)
    for start, end in ((b"team0", b"u"), (b"w", b"\0")):
        permission = auth_pb2.Permission(permType="READ", key=start, range_end=end)
        request = rpc.AuthRoleGrantPermissionRequest(name="team", perm=permission)
        await AuthService(world.service).change("RoleGrantPermission", request, "root")
    if is_permitted:
        await read(world, "alice", key, range_end)
    else:
        assert await error_of(read(world, "alice", key, range_end)) == errors.PERMISSION_DENIED


@scenario
async def test_commands_have_no_user_while_authentication_is_disabled():
    world = World()
    log, request = record_commands(world), rpc.PutRequest(key=b"a").SerializeToString()
    await world.service.put(request, Call(metadata=(("token", "unknown"),)))
    assert log == [commands.PUT + request]


@pytest.mark.parametrize(("accepts_certificates", "user"), [(True, "alice"), (False, "")])
@scenario
async def test_certificate_names_a_user_only_with_client_cert_auth(accepts_certificates, user, tmp_path):
    service = World().service
    await enable_auth(service)
    certificate = CertificateAuthority(tmp_path).issue("alice", user="alice").cert_file.read_text()
    callers = CallerIdentifier(
        service.auth, service.read_index, clock=service.clock, token_ttl_s=1, accepts_certificates=accepts_certificates
    )
    assert await callers.user_of(Call(peer_certificate=ssl.PEM_cert_to_DER_cert(certificate))) == user
