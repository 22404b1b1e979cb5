"""The settings of the services of one member."""

from collections.abc import Mapping

import msgspec

from minik8s.store.services import passwords
from minik8s.store.state import response_body
from minik8s.wire.etcd import rpc_pb2


class ServiceConfig(msgspec.Struct, frozen=True):
    """The identity of a store member and its cluster, and the limits for requests."""

    member_id: int
    cluster_id: int
    # The id and peerURLs of the initial members, by name.
    members: Mapping[str, rpc_pb2.Member] = msgspec.field(default_factory=dict)
    token: str = ""  # of the cluster, for the ids of members to come
    request_bytes_max: int = 3 * 512 * 1024
    operations_max: int = 128  # in one list of a transaction
    pending_max: int = 5000  # proposals in flight; more are refused with "too many requests"
    lease_ttl_min_s: int = 2
    quota_bytes: int = 2 << 30  # of all versions held; not above 0 means unlimited
    token_ttl_s: float = 300.0  # from the last use of a token
    accepts_certificate_users: bool = True  # the common name of a client certificate is the name of a user
    password_cost: int = passwords.COST
    response_bytes_max: int = response_body.BYTES_MAX
    repeated_visits_max: int = 1_000_000  # A transaction may compare and read so many more keys than the store has.
    read_keys_max: int = 5_000_000  # of all long reads in progress, and their unsent responses
    index_quota_bytes_min: int = 256 << 20  # The index of the versions may be as large as the quota, or as this.
    watchers_max: int = 1_000_000  # on one member
    leases_max: int = 1_000_000  # Grants that are in flight can exceed it.
    sessions_max: int = 50_000  # A further one ends the session that was used longest ago.
    active_sessions_max: int = 40_000  # A further one is refused. The rest is room for openings at other members.
    large_responses_bytes_max: int = 32 << 20  # that all sessions keep for repeated writes
    backup_confirmation_s: float = 2.0  # for a quorum to confirm a backup, which is otherwise marked as unconfirmed
    step_duty: float = 0.8  # the share of time that long reads, hashes and backups get while there are other requests
    certificates_name_members: bool = False  # A peer's certificate must have its name in Raft as the common name.
