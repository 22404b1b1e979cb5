"""The commands in the store's log: one byte for the kind, followed by etcd's request message where there is one.

Decisions that depend on a clock or on chance (the id of a lease, which leases have expired) are made by the proposer,
and are part of the command. So applying a command has the same result on every member.
"""

import struct
from typing import NamedTuple

PUT = b"p"  # PutRequest
DELETE_RANGE = b"d"  # DeleteRangeRequest
TXN = b"t"  # TxnRequest
COMPACT = b"c"  # CompactionRequest
LEASE_GRANT = b"g"  # LeaseGrantRequest with its ID and effective TTL
LEASE_REVOKE = b"r"  # LeaseRevokeRequest
LEASE_RENEW = b"k"  # LeaseKeepAliveRequest
LEASE_EXPIRE = b"x"  # Expiration
LEASE_TAKE_OVER = b"l"  # a term: its leader restarts all timers
PUBLISH = b"m"  # Member: its name and the URLs it serves clients on
CLUSTER = b"i"  # the id of the cluster, once
ALARM = b"a"  # AlarmRequest that raises or disarms

_EXPIRATION = struct.Struct(">QqQ")
_CLUSTER = struct.Struct(">Q")
_TERM = struct.Struct(">Q")


class LeaseExpiration(NamedTuple):
    """The content of the command that ends an expired lease, unless it was renewed or the leader has changed.

    The leader of `term` found that the lease has expired after this number of renewals.
    """

    term: int
    lease_id: int
    renewals: int


def expire_lease_command(expiration: LeaseExpiration) -> bytes:
    """Create the command that ends an expired lease. It has no effect if the lease was renewed or the leader has
    changed."""
    return LEASE_EXPIRE + _EXPIRATION.pack(*expiration)


def decode_lease_expiration(payload: bytes) -> LeaseExpiration:
    return LeaseExpiration(*_EXPIRATION.unpack(payload))


def restart_lease_timers_command(term: int) -> bytes:
    """Create the command with which a new leader restarts the timers of all leases."""
    return LEASE_TAKE_OVER + _TERM.pack(term)


def decode_term(payload: bytes) -> int:
    return int(_TERM.unpack(payload)[0])


def set_cluster_id_command(cluster_id: int) -> bytes:
    """Create the command that sets the id of the cluster, unless it has one. Members that join later use the same
    id."""
    return CLUSTER + _CLUSTER.pack(cluster_id)


def decode_cluster_id(payload: bytes) -> int:
    return int(_CLUSTER.unpack(payload)[0])
