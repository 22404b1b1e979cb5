"""A store with the users root and alice, whose password is "secret". Alice may use team/, and write inbox."""

from typing import NamedTuple

from minik8s.store.services.auth import AuthService
from minik8s.store.services.service import KvWatchLeaseService
from minik8s.wire.etcd import auth_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc


class Call(NamedTuple):
    """The credentials of a client's call."""

    metadata: tuple[tuple[str, str], ...] = ()
    peer_certificate: bytes = b""


async def add_users(service: KvWatchLeaseService) -> None:
    auth = AuthService(service)
    await auth.change("RoleAdd", rpc.AuthRoleAddRequest(name="team"), "")
    for permission in (
        auth_pb2.Permission(permType="READWRITE", key=b"team/", range_end=b"team0"),
        auth_pb2.Permission(permType="WRITE", key=b"inbox"),
    ):
        await auth.change("RoleGrantPermission", rpc.AuthRoleGrantPermissionRequest(name="team", perm=permission), "")
    for user, role in (("root", "root"), ("alice", "team")):
        await auth.change("UserAdd", rpc.AuthUserAddRequest(name=user, password="secret"), "")
        await auth.change("UserGrantRole", rpc.AuthUserGrantRoleRequest(user=user, role=role), "")


async def enable_auth(service: KvWatchLeaseService) -> None:
    await add_users(service)
    await AuthService(service).change("AuthEnable", rpc.AuthEnableRequest(), "")


async def log_in(service: KvWatchLeaseService, user: str) -> Call:
    response = await AuthService(service).authenticate(rpc.AuthenticateRequest(name=user, password="secret"), "")
    return Call(metadata=(("token", response.token),))
