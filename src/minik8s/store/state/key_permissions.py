"""Checks that a user has the permissions that a request needs for its keys, as etcd does. Pure.

`state_machine` calls it for commands, and `service` for reads, while authentication is enabled. All functions raise
EtcdError. Whoever can end or renew a lease affects its keys, and so needs the permission to write all of them.
"""

from minik8s.store.state import commands
from minik8s.store.state.auth_store import READ, ROOT, WRITE, AuthStore
from minik8s.store.state.lease import LeaseTable
from minik8s.wire.etcd import rpc_pb2


def check_command(auth: AuthStore, leases: LeaseTable, user: str, kind: bytes, payload: bytes) -> None:
    """Check a command. Members also propose the other kinds themselves, so the server checks those for clients."""
    match kind:
        case commands.PUT:
            _check_put(auth, leases, user, rpc_pb2.PutRequest.FromString(payload))
        case commands.DELETE_RANGE:
            _check_delete_range(auth, user, rpc_pb2.DeleteRangeRequest.FromString(payload))
        case commands.TXN:
            check_txn(auth, leases, user, rpc_pb2.TxnRequest.FromString(payload))
        case commands.LEASE_REVOKE:
            check_lease(auth, leases, user, WRITE, rpc_pb2.LeaseRevokeRequest.FromString(payload).ID)
        case commands.LEASE_RENEW:
            check_lease(auth, leases, user, WRITE, rpc_pb2.LeaseKeepAliveRequest.FromString(payload).ID)
        case commands.AUTH:
            auth.check_root(user)


def check_txn(auth: AuthStore, leases: LeaseTable, user: str, request: rpc_pb2.TxnRequest) -> None:
    """Check the comparisons and both branches of a transaction, whichever is executed, and its nested transactions."""
    if auth.has_role(user, ROOT):
        return
    for compare in request.compare:
        auth.check_access(user, READ, compare.key, compare.range_end)
    for operation in (*request.success, *request.failure):
        match operation.WhichOneof("request"):
            case "request_range":
                auth.check_access(user, READ, operation.request_range.key, operation.request_range.range_end)
            case "request_put":
                _check_put(auth, leases, user, operation.request_put)
            case "request_delete_range":
                _check_delete_range(auth, user, operation.request_delete_range)
            case "request_txn":
                check_txn(auth, leases, user, operation.request_txn)


def check_lease(auth: AuthStore, leases: LeaseTable, user: str, access: int, lease_id: int) -> None:
    """Check that a user may READ or WRITE all keys of a lease. An unknown lease has none."""
    auth.check_authenticated(user)
    lease = leases.find(lease_id)
    if lease and not auth.has_role(user, ROOT):
        for key in lease.keys:
            auth.check_access(user, access, key)


def _check_put(auth: AuthStore, leases: LeaseTable, user: str, request: rpc_pb2.PutRequest) -> None:
    auth.check_access(user, WRITE, request.key)
    check_lease(auth, leases, user, WRITE, request.lease)
    if request.prev_kv:
        auth.check_access(user, READ, request.key)


def _check_delete_range(auth: AuthStore, user: str, request: rpc_pb2.DeleteRangeRequest) -> None:
    auth.check_access(user, WRITE, request.key, request.range_end)
    if request.prev_kv:
        auth.check_access(user, READ, request.key, request.range_end)
