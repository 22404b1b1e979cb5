"""The errors of etcd's API: gRPC status codes, and the exact texts that etcd's clients compare.

`server` converts them to gRPC statuses. The state machine returns them as values.
"""

from typing import NamedTuple


class EtcdFault(NamedTuple):
    """An error as clients receive it: the name of a gRPC status code, and etcd's text."""

    code: str
    text: str


class EtcdError(Exception):
    """Raised when a request to the store fails, with the error that its client receives."""

    def __init__(self, fault: EtcdFault) -> None:
        super().__init__(fault.text)
        self.kind = fault

    @property
    def code(self) -> str:
        """The name of the gRPC status code, such as "OUT_OF_RANGE"."""
        return self.kind.code

    @property
    def text(self) -> str:
        """etcd's text, such as "etcdserver: key is not provided"."""
        return self.kind.text


EMPTY_KEY = EtcdFault("INVALID_ARGUMENT", "etcdserver: key is not provided")
KEY_NOT_FOUND = EtcdFault("INVALID_ARGUMENT", "etcdserver: key not found")
VALUE_PROVIDED = EtcdFault("INVALID_ARGUMENT", "etcdserver: value is provided")
LEASE_PROVIDED = EtcdFault("INVALID_ARGUMENT", "etcdserver: lease is provided")
TOO_MANY_OPERATIONS = EtcdFault("INVALID_ARGUMENT", "etcdserver: too many operations in txn request")
DUPLICATE_KEY = EtcdFault("INVALID_ARGUMENT", "etcdserver: duplicate key given in txn request")
INVALID_SORT = EtcdFault("INVALID_ARGUMENT", "etcdserver: invalid sort option")
REQUEST_TOO_LARGE = EtcdFault("INVALID_ARGUMENT", "etcdserver: request is too large")
MALFORMED = EtcdFault(
    "INTERNAL", "grpc: error while unmarshaling request: proto: cannot parse invalid wire-format data"
)

COMPACTED = EtcdFault("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted")
FUTURE_REVISION = EtcdFault("OUT_OF_RANGE", "etcdserver: mvcc: required revision is a future revision")
LEASE_TTL_TOO_LARGE = EtcdFault("OUT_OF_RANGE", "etcdserver: too large lease TTL")

LEASE_NOT_FOUND = EtcdFault("NOT_FOUND", "etcdserver: requested lease not found")
LEASE_EXISTS = EtcdFault("FAILED_PRECONDITION", "etcdserver: lease already exists")
NO_SPACE = EtcdFault("RESOURCE_EXHAUSTED", "etcdserver: mvcc: database space exceeded")
MEMBER_NOT_FOUND = EtcdFault("NOT_FOUND", "etcdserver: member not found")
BAD_PEER_URLS = EtcdFault("INVALID_ARGUMENT", "etcdserver: given member URLs are invalid")
PEER_URLS_EXIST = EtcdFault("FAILED_PRECONDITION", "etcdserver: Peer URLs already exists")
MEMBER_NOT_LEARNER = EtcdFault("FAILED_PRECONDITION", "etcdserver: can only promote a learner member")
LEARNER_NOT_READY = EtcdFault(
    "FAILED_PRECONDITION", "etcdserver: can only promote a learner member which is in sync with leader"
)
UNHEALTHY_CLUSTER = EtcdFault("UNAVAILABLE", "etcdserver: unhealthy cluster")
NOT_LEADER = EtcdFault("FAILED_PRECONDITION", "etcdserver: not leader")
BAD_TRANSFEREE = EtcdFault("FAILED_PRECONDITION", "etcdserver: bad leader transferee")
TRANSFER_TIMED_OUT = EtcdFault("UNKNOWN", "etcdserver: request timed out, leader transfer took too long")
AUTH_NOT_ENABLED = EtcdFault("FAILED_PRECONDITION", "etcdserver: authentication is not enabled")
TOO_MANY_REQUESTS = EtcdFault("RESOURCE_EXHAUSTED", "etcdserver: too many requests")

NO_LEADER = EtcdFault("UNAVAILABLE", "etcdserver: no leader")
STOPPED = EtcdFault("UNAVAILABLE", "etcdserver: server stopped")
CORRUPT = EtcdFault("DATA_LOSS", "etcdserver: corrupt cluster")
# After this error the outcome of a write is unknown, and etcd's clients do not repeat it.
REQUEST_TIMED_OUT = EtcdFault("UNAVAILABLE", "etcdserver: request timed out")

# Errors of Lock and Election. As in etcd, they have no status code of their own.
SESSION_EXPIRED = EtcdFault("UNKNOWN", "mutex: session is expired")
ELECTION_NO_LEADER = EtcdFault("UNKNOWN", "election: no leader")
ELECTION_NOT_LEADER = EtcdFault("UNKNOWN", "election: not leader")
MISSING_LEADER_KEY = EtcdFault("UNKNOWN", '"leader" field must be provided')


NO_USERS = EtcdFault(
    "UNIMPLEMENTED",
    "minik8s store has no users or roles: certificates decide who can connect (--trusted-ca-file, --client-cert-auth)",
)


def unimplemented(method: str) -> EtcdError:
    """Return the error for a call that this store does not support."""
    return EtcdError(EtcdFault("UNIMPLEMENTED", f"minik8s store: {method} is not implemented"))
