"""Writes to a state machine, restores one from a snapshot, and summarizes one for comparisons."""

import msgspec

from minik8s.store.errors import EtcdError
from minik8s.store.state import commands
from minik8s.store.state.mvcc import Mvcc
from minik8s.store.state.mvcc_loader import MvccLoader
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.store.steps import finish
from minik8s.wire.etcd import rpc_pb2


def put(key, value=b"", lease=0):
    return commands.PUT + rpc_pb2.PutRequest(key=key, value=value, lease=lease).SerializeToString()


def delete(key, end=b""):
    return commands.DELETE_RANGE + rpc_pb2.DeleteRangeRequest(key=key, range_end=end).SerializeToString()


def transaction(*success, **fields):
    return commands.TXN + rpc_pb2.TxnRequest(success=success, **fields).SerializeToString()


def compact(revision):
    return commands.COMPACT + rpc_pb2.CompactionRequest(revision=revision).SerializeToString()


def grant(lease_id, ttl_s=60):
    return commands.LEASE_GRANT + rpc_pb2.LeaseGrantRequest(ID=lease_id, TTL=ttl_s).SerializeToString()


def renew(lease_id):
    return commands.LEASE_RENEW + rpc_pb2.LeaseKeepAliveRequest(ID=lease_id).SerializeToString()


def revoke(lease_id):
    return commands.LEASE_REVOKE + rpc_pb2.LeaseRevokeRequest(ID=lease_id).SerializeToString()


def publish(**member):
    return commands.PUBLISH + rpc_pb2.Member(**member).SerializeToString()


def alarm(action, kind=rpc_pb2.NOSPACE, member=7):
    return commands.ALARM + rpc_pb2.AlarmRequest(action=action, memberID=member, alarm=kind).SerializeToString()


def open_session(session_id, *, incarnation=1, sessions_max=100, bytes_max=8000):
    return commands.open_session_command(commands.SessionOpening(session_id, incarnation, sessions_max, bytes_max))


def auth(call, **fields):
    request_type = getattr(rpc_pb2, f"Auth{call.removeprefix('Auth')}Request")
    return commands.auth_command(call, request_type(**fields).SerializeToString())


def permit(access, key, end=b"", role="team"):
    return auth("RoleGrantPermission", name=role, perm={"permType": access, "key": key, "range_end": end})


ADD_USERS = (
    auth("UserAdd", name="root"),
    auth("UserGrantRole", user="root", role="root"),
    auth("RoleAdd", name="team"),
    auth("UserAdd", name="alice", hashedPassword="old"),
    auth("UserGrantRole", user="alice", role="team"),
)
ENABLE_AUTH = auth("AuthEnable")


def machine_after(*log):
    machine = StoreStateMachine()
    for command in log:
        assert refusal(machine, command) is None, command
    return machine


def refusal(machine, command, user=""):
    """Apply a command, and return the kind of its error, or None if it has succeeded."""
    result = machine.apply(commands.as_user(user, command))
    return result.kind if isinstance(result, EtcdError) else None


def summary(machine):
    mvcc = machine.space.mvcc
    history = [mvcc.changes_at(revision) for revision in range(max(2, mvcc.compact_revision), mvcc.revision + 1)]
    leases = sorted(
        (lease.id, lease.ttl_s, lease.renewals, lease.renewed_at_checkpoint, tuple(sorted(lease.keys)))
        for lease in machine.space.leases
    )
    return (
        mvcc.revision,
        mvcc.compact_revision,
        mvcc.size_bytes,
        mvcc.index_bytes,
        mvcc.hash_kv(),
        mvcc.range(b"\0", b"\0"),
        history,
        leases,
        machine.space.leases.term,
        machine.space.leases.checkpoints,
        dict(machine.members),
        set(machine.alarms.raised),
        machine.cluster_id,
        mvcc.key_count,
        msgspec.msgpack.encode(machine.auth.records, order="deterministic"),
        machine.auth.is_enabled,
        machine.sessions.head,
        machine.sessions.pin(),
    )


def restored(stream):
    machine = StoreStateMachine()
    machine.restore(stream)
    return machine


def mvcc_from(pin, older_versions):
    loader = MvccLoader(revision=pin.revision, compact_revision=pin.compact_revision, first_batch=pin.first_batch)
    finish(loader.add_old_steps(older_versions))
    finish(loader.add_batches_steps(pin.batches))
    return finish(Mvcc.load_steps(loader))
