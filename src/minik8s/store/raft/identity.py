"""What ties a member's log to one store. Raft asks for it, and the store keeps it: in its state, and in a file."""

from collections.abc import Collection

from minik8s.store.raft.cluster_configuration import decode_entry
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.errors import MembersNotInFlags
from minik8s.store.raft.journal import Journal, RecoveredLogState
from minik8s.store.raft.messages import decode_batch
from minik8s.store.raft.snapshots import RESTORED_INDEX


class StoreIdentity:
    """The identity of a member's store. This base class has none, and relies on RaftConfig alone."""

    is_recorded = True
    """Whether RaftConfig.peers are known to be those of the member's first start."""

    async def identify(self, state: RecoveredLogState) -> RaftConfig | None:
        """Return the settings with the members' names in Raft; None if the given settings already have them.

        It is awaited once the log is read, before the member uses it. Raises StartError.
        """
        return None

    def on_listening(self) -> None:
        """Is called when the member has applied its log, and listens for peers. Raises StartError."""

    def on_peer_origin(self, address: tuple[str, int], origin: str) -> None:
        """Is called with the origin of the store at the address of a peer. Raises StartError to stop the member."""

    def on_origins_asked(self) -> None:
        """Is called once, when the peers have had their time to tell their origins."""

    def cluster_id(self, *, is_alone: bool) -> int:
        """Return the id of the cluster; 0 while it is unknown. A member that `is_alone` decides it."""
        return 0

    def started_members(self) -> Collection[str]:
        """Return the names of the members that have run, according to the state."""
        return ()

    def take_token(self, token: str) -> bool:
        """Make the token of the cluster that this member joins its own. Returns whether it did."""
        return False

    async def before_first_term(self) -> None:
        """Is awaited before the member first votes or acknowledges anything. Raises StartError."""

    async def before_serving(self, *, has_changed_members: bool) -> None:
        """Is awaited when the member has caught up, before it serves. Raises StartError, and what `propose` does."""


def check_peers(config: RaftConfig, journal: Journal, identity: StoreIdentity) -> None:
    """Raise MembersNotInFlags if the data knows a member that the settings lack.

    This matters only while the settings decide who votes: the member is one of the first, and no list of the members
    is committed in its log.
    """
    if config.joins or journal.configuration_at(journal.getRaftCommitIndex()):
        return
    known_members = {*identity.started_members(), *first_authors(journal)}
    if missing := known_members - config.peers.keys():
        raise MembersNotInFlags(config.data_dir, missing)


def founding_number(journal: Journal) -> int:
    """Return the random number in the store's first committed batch; 0 if the log lacks it, or no longer has it.

    Stores that were founded with the same flags, or restored from the same backup, differ in nothing else that peers
    could compare. Raft would mix their logs wherever indexes and terms happen to be equal.
    """
    start_index = RESTORED_INDEX if journal.origin else 1
    if journal.first_index != start_index:
        return 0
    for index in range(start_index + 1, journal.getRaftCommitIndex() + 1):
        entry, _, _ = journal.entry_at(index)
        if batch := decode_batch(entry):
            return batch.incarnation
    return 0


def first_authors(journal: Journal) -> set[str]:
    """Return the members that have proposed an entry of the log before the first change of the members."""
    names = set()
    for entry, _, _ in journal.read_entries(journal.first_index, len(journal)):
        if decode_entry(entry):
            break
        if batch := decode_batch(entry):
            names.add(batch.member)
    return names
