"""The commands in the store's log: one byte for the kind, followed by etcd's request message where there is one.

Decisions that depend on a clock or on chance (the id of a lease, which leases have expired) are made by the proposer,
and are part of the command. So applying a command has the same result on every member.

A member cannot apply a kind of command that its release does not know. So a new kind needs a new `snapshot.FORMAT`,
and may only be proposed when all members have published that they read it.
"""

import struct
from typing import NamedTuple

import msgspec

from minik8s.store.errors import EtcdErrorKind
from minik8s.wire.etcd import rpc_pb2

# The kinds of commands, each with the payload that follows it.
PUT = b"p"  # PutRequest
DELETE_RANGE = b"d"  # DeleteRangeRequest
TXN = b"t"  # TxnRequest
COMPACT = b"c"  # CompactionRequest
LEASE_GRANT = b"g"  # LeaseGrantRequest with its ID and effective TTL
LEASE_REVOKE = b"r"  # LeaseRevokeRequest
LEASE_RENEW = b"k"  # LeaseKeepAliveRequest
LEASE_EXPIRE = b"x"  # LeaseExpiration
LEASE_TAKE_OVER = b"l"  # a term: its leader restarts all timers
PUBLISH = b"m"  # Member: its name and the URLs it serves clients on
CLUSTER = b"i"  # the id of the cluster, once
ALARM = b"a"  # AlarmRequest that raises or disarms, or carries a StateComparison
# The commands of format 2.
LEASE_CHECKPOINT = b"h"  # the number of checkpoints before this one
AS_USER = b"u"  # the name of a user, and the command that the user has requested
AUTH = b"A"  # the name of a call of the Auth service, and its request, with a hash in place of a password
ISSUE_TOKEN = b"T"  # IssuedToken
# The commands of format 3.
OPEN_SESSION = b"s"  # SessionOpening
SESSION_TICK = b"S"  # the number of ticks before this one
WITH_ID = b"w"  # WriteId, and the command of the write, or REFUSAL
REFUSAL = b"n"  # the EtcdErrorKind with which a member has refused a write with an id

# The layouts of the payloads that are not protobuf or msgpack.
_EXPIRATION = struct.Struct(">QqQ")  # the fields of LeaseExpiration
_CLUSTER = struct.Struct(">Q")
_TERM = struct.Struct(">Q")
_COUNT = struct.Struct(">Q")
_NAME_LENGTH = struct.Struct(">I")
_OPENING = struct.Struct(">QQQQ")  # the fields of SessionOpening
_WRITE_ID = struct.Struct(">QQI")  # the fields of WriteId

# The payload of WITH_ID is the id, one byte for the kind of the inner command, and the payload of that command.
_WRITE_ID_END = _WRITE_ID.size
_KIND_END = _WRITE_ID_END + 1


class LeaseExpiration(NamedTuple):
    """The content of the command that ends an expired lease, unless it was renewed or the leader has changed.

    The leader of `term` found that the lease has expired after this number of renewals.
    """

    term: int
    lease_id: int
    renewals: int


def expire_lease_command(expiration: LeaseExpiration) -> bytes:
    """Create the command that ends a lease, unless it was renewed or the leader has changed meanwhile."""
    return LEASE_EXPIRE + _EXPIRATION.pack(*expiration)


def decode_lease_expiration(payload: bytes) -> LeaseExpiration:
    return LeaseExpiration(*_EXPIRATION.unpack(payload))


def restart_lease_timers_command(term: int) -> bytes:
    """Create the command with which a new leader restarts the timers of all leases."""
    return LEASE_TAKE_OVER + _TERM.pack(term)


def decode_term(payload: bytes) -> int:
    return int(_TERM.unpack(payload)[0])


def set_cluster_id_command(cluster_id: int) -> bytes:
    """Create the command that sets the id of the cluster, unless it has one. Members that join later take it."""
    return CLUSTER + _CLUSTER.pack(cluster_id)


def decode_cluster_id(payload: bytes) -> int:
    return int(_CLUSTER.unpack(payload)[0])


def lease_checkpoint_command(checkpoints: int) -> bytes:
    """Create the command that counts a checkpoint of the leases, if exactly `checkpoints` were before it."""
    return LEASE_CHECKPOINT + _COUNT.pack(checkpoints)


def decode_checkpoints(payload: bytes) -> int:
    return int(_COUNT.unpack(payload)[0])


def comparison_command(comparison: rpc_pb2.StateComparison) -> bytes:
    """Create a command of a comparison of states. It raises the alarm NONE, which has no effect."""
    return ALARM + rpc_pb2.AlarmRequest(action=rpc_pb2.AlarmRequest.ACTIVATE, comparison=comparison).SerializeToString()


def mark_corrupt_command(member: rpc_pb2.Member, *, is_corrupt: bool) -> bytes:
    """Create the command that records whether a member's state differs."""
    marked = rpc_pb2.Member()
    marked.CopyFrom(member)
    marked.isCorrupt = is_corrupt
    return PUBLISH + marked.SerializeToString()


def as_user(user: str, command: bytes) -> bytes:
    """Add the name of a user to a command. A command without a name is that of an anonymous client."""
    return AS_USER + _encode_named(user, command) if user else command


def auth_command(call: str, request: bytes) -> bytes:
    """Create the command for a call that changes users or roles, such as "UserAdd"."""
    return AUTH + _encode_named(call, request)


def split_name(payload: bytes) -> tuple[str, bytes]:
    """Split the payload of AS_USER or AUTH into the name and the rest."""
    (name_length,) = _NAME_LENGTH.unpack_from(payload)
    end = _NAME_LENGTH.size + name_length
    return payload[_NAME_LENGTH.size : end].decode(), payload[end:]


def _encode_named(name: str, rest: bytes) -> bytes:
    encoded = name.encode()
    return _NAME_LENGTH.pack(len(encoded)) + encoded + rest


class IssuedToken(msgspec.Struct, frozen=True, array_like=True):
    """A token that a member has issued. The log contains only its digest, so that a copy of the log gives no access."""

    digest: bytes
    user: str
    auth_revision: int  # at which the password was checked
    issued_at_s: float  # on the wall clock


def issue_token_command(token: IssuedToken) -> bytes:
    """Create the command that makes a token known to all members."""
    return ISSUE_TOKEN + msgspec.msgpack.encode(token)


def decode_issued_token(payload: bytes) -> IssuedToken:
    return msgspec.msgpack.decode(payload, type=IssuedToken)


class SessionOpening(NamedTuple):
    """The content of the command that opens a session, with the limits of the member that has proposed it."""

    session_id: int
    incarnation: int  # for a store that has none yet
    sessions_max: int
    large_responses_bytes_max: int


def open_session_command(opening: SessionOpening) -> bytes:
    return OPEN_SESSION + _OPENING.pack(*opening)


def decode_session_opening(payload: bytes) -> SessionOpening:
    return SessionOpening(*_OPENING.unpack(payload))


def session_tick_command(ticks: int) -> bytes:
    """Create the command that makes all sessions older. It has no effect unless exactly `ticks` were before it."""
    return SESSION_TICK + _COUNT.pack(ticks)


def decode_ticks(payload: bytes) -> int:
    return int(_COUNT.unpack(payload)[0])


class WriteId(msgspec.Struct, frozen=True, gc=False):
    """The id that a client has given a write, and the checksum of its request."""

    session_id: int
    number: int
    checksum: int


def with_id(write: WriteId, command: bytes) -> bytes:
    """Add an id to the command of a write."""
    return b"".join((WITH_ID, _WRITE_ID.pack(write.session_id, write.number, write.checksum), command))


def split_write_id(payload: bytes) -> tuple[WriteId, bytes, bytes]:
    """Split the payload of WITH_ID into the id, and the kind and the payload of the command."""
    return WriteId(*_WRITE_ID.unpack_from(payload)), payload[_WRITE_ID_END:_KIND_END], payload[_KIND_END:]


def refusal_command(error: EtcdErrorKind) -> bytes:
    """Create a command that only fails with this error."""
    return REFUSAL + msgspec.msgpack.encode(error)


def decode_refusal(payload: bytes) -> EtcdErrorKind:
    return msgspec.msgpack.decode(payload, type=EtcdErrorKind)
