"""The errors of a Raft member: failed commands, by whether they may still take effect, failed reads, and failed starts.

The store maps them to etcd's errors (store/errors.py). Only `ProposalTimeout` leaves the outcome unknown. Every other
class means that the command was not applied, and never will be.
"""

from collections.abc import Collection
from pathlib import Path

from minik8s.kit.process.advice import advised_member_recovery, advised_member_repair
from minik8s.kit.process.errors import StartError


class RaftError(Exception):
    """The base class of all errors of Raft."""


class ProposalTimeout(RaftError):
    """There was no result in time: the command may have been applied, or may still be."""


class CommandNotProposed(RaftError):
    """The command is in no log: it was not applied, and never will be."""


class NotStarted(CommandNotProposed):
    """The command was not proposed, because the member is not running, or is stopping."""


class NoLeader(CommandNotProposed):
    """The command was not proposed, because no leader appeared within the timeout."""


class MemberUnavailable(NoLeader):
    """The member does not answer this call in the present state of its life."""


class TooManyProposals(CommandNotProposed):
    """The command was not proposed, because too many are waiting on this member. The caller should slow down."""


class CommandTooLarge(CommandNotProposed):
    """The command is larger than one log entry may be."""


class MembershipRefused(CommandNotProposed):
    """The requested change of the members is not possible. Nothing was changed."""


class MemberExists(MembershipRefused):
    """A new member cannot be added, because its name or address is in use."""


class MemberNotFound(MembershipRefused):
    """The requested member of the store does not exist."""


class MemberNotLearner(MembershipRefused):
    """The member cannot be promoted, because it is not a learner."""


class LearnerNotReady(MembershipRefused):
    """The learner cannot be promoted yet, because its log is too far behind the leader's."""


class ChangeUnderWay(MembershipRefused):
    """Another change of the members is not committed yet, or the leader has not committed an entry of its own term."""


class QuorumAtRisk(MembershipRefused):
    """The change of members was refused, because no majority of voters could be reached after it."""


class NotLeader(RaftError):
    """The operation was refused, because this member is not the leader."""


class TransferFailed(RaftError):
    """Leadership was not transferred to the requested member: it is no voter, cannot be reached, or is behind."""


class MemberRemoved(StartError):
    """This member was removed from the cluster. It stops, and must not start again with its old data."""

    def __init__(self, name: str, data_dir: Path) -> None:
        super().__init__(
            f"{name} was removed from the cluster. To add it again, remove its data directory {data_dir} first"
        )


class MemberDataLost(StartError):
    """This member was part of the cluster, but its data is gone. It must not vote again under its old name."""

    def __init__(self, name: str, data_dir: Path, witness: str) -> None:
        super().__init__(
            f"{name} has been part of this cluster, according to {witness}, but {data_dir} has no data of it: its log "
            f"and votes are lost. {advised_member_recovery(data_dir, name)}"
        )


class LeaderLacksEntries(StartError):
    """This member has committed entries that its leader never had, which Raft excludes while members keep their data.

    It stops, as it would serve another history than the leader, and acknowledge entries that it does not store.
    """

    def __init__(self, name: str, data_dir: Path, evidence: str) -> None:
        super().__init__(
            f"{name} has committed writes that its leader lacks ({evidence}). Either {data_dir} is left from an "
            "earlier store, or most members have lost data. If the others have the right data, repair this member: "
            f"{advised_member_repair(data_dir, name)}. If this one has, stop all members, and continue from it with "
            "--force-new-cluster. Either way, the writes that only the other side has are lost"
        )


class MembersNotInFlags(StartError):
    """The log has no list of the members, and the flags lack some. This member would count a wrong majority."""

    def __init__(self, data_dir: Path, names: Collection[str]) -> None:
        super().__init__(
            f"{data_dir} belongs to a store that also has {', '.join(sorted(names))}: start this member with the "
            "--initial-cluster of its first start"
        )


class ReadTimeout(RaftError):
    """No majority confirmed the leader in time, so the read failed."""


class LogCorrupt(StartError):
    """The log on disk has damage that no crash can cause. Continuing could lose acknowledged writes."""

    def __init__(self, path: Path, offset: int, why: str) -> None:
        # The path is DATA_DIR/wal or DATA_DIR/snap, or a file in one of them.
        data_dir = path.parent if path.name in ("wal", "snap") else path.parent.parent
        super().__init__(f"{path}: corrupt at byte {offset}: {why}. {advised_member_recovery(data_dir, 'NAME')}")
        self.path = path
        self.offset = offset
        self.why = why


class MemberDataDamaged(StartError):
    """The files of a member do not fit together, so it may have lost votes or entries that it has acknowledged."""

    def __init__(self, name: str, data_dir: Path, why: str) -> None:
        super().__init__(f"{data_dir}: {why}. {advised_member_recovery(data_dir, name)}")


class LogWriteFailed(StartError):
    """The log cannot be written (disk full, I/O error), so the member stops.

    It is a StartError because the user can correct it: free some space, and start the member again. No acknowledged
    write is lost.
    """
