"""What the client knows of its store, by which it notices another store or a restored one. Pure."""

from dataclasses import dataclass

from minik8s.store.client.transport import CallFailure


@dataclass(slots=True, eq=False)
class StoreHistory:
    """The revisions of a store between two restores. `revision` is one that it has reached."""

    revision: int = 0


class KnownStore:
    """The store that has served the client's first call. After a restore, `history` is another object."""

    def __init__(self) -> None:
        self.cluster_id = 0
        self.history = StoreHistory()

    def check_member(self, cluster_id: int) -> None:
        """Raise CallFailure if a response comes from another store."""
        if cluster_id and self.cluster_id and cluster_id != self.cluster_id:
            text = f"it belongs to the store {cluster_id:x}, but this client has begun with {self.cluster_id:x}"
            raise CallFailure("UNKNOWN", text)

    def note_revision(self, revision: int, history: StoreHistory, earlier_revision: int) -> bool:
        """Note the revision of a linearizable call, given what was known before it. Returns whether that is news of a
        restore."""
        if revision >= earlier_revision:
            history.revision = max(history.revision, revision)
        elif history is self.history:
            self.history = StoreHistory(revision)
            return True
        return False
