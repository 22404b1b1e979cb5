"""The error of etcd that a client gets for each error of Raft."""

from collections.abc import Iterator
from contextlib import contextmanager

from minik8s.store.errors import (
    LEARNER_NOT_READY,
    MEMBER_NOT_FOUND,
    MEMBER_NOT_LEARNER,
    NO_LEADER,
    NOT_LEADER,
    PEER_URLS_EXIST,
    REQUEST_TIMED_OUT,
    REQUEST_TOO_LARGE,
    STOPPED,
    TOO_MANY_REQUESTS,
    TRANSFER_TIMED_OUT,
    UNHEALTHY_CLUSTER,
    EtcdError,
    EtcdErrorKind,
)
from minik8s.store.raft import errors as raft

_ETCD_ERRORS: dict[type[raft.RaftError], EtcdErrorKind] = {
    raft.NoLeader: NO_LEADER,
    raft.NotStarted: STOPPED,
    raft.TooManyProposals: TOO_MANY_REQUESTS,
    raft.CommandTooLarge: REQUEST_TOO_LARGE,
    raft.MemberExists: PEER_URLS_EXIST,
    raft.MemberNotFound: MEMBER_NOT_FOUND,
    raft.MemberNotLearner: MEMBER_NOT_LEARNER,
    raft.LearnerNotReady: LEARNER_NOT_READY,
    raft.MembershipRefused: UNHEALTHY_CLUSTER,  # ChangeUnderWay, QuorumAtRisk
    raft.NotLeader: NOT_LEADER,
    raft.TransferFailed: TRANSFER_TIMED_OUT,
    raft.RaftError: REQUEST_TIMED_OUT,  # ProposalTimeout, ReadTimeout
}


@contextmanager
def convert_consensus_errors() -> Iterator[None]:
    """Convert the errors of Raft to those of etcd. Only after "request timed out" is the outcome of a write unknown."""
    try:
        yield
    except raft.RaftError as error:
        raise to_etcd_error(error) from error


def to_etcd_error(error: raft.RaftError) -> EtcdError:
    """Return the error of etcd for one of Raft."""
    return EtcdError(next(kind for raft_class, kind in _ETCD_ERRORS.items() if isinstance(error, raft_class)))
