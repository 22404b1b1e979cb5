"""The leases of the store, and the keys attached to them. Part of the replicated state. Pure.

The remaining time of a lease is not stored here, as the replicated state must not depend on a clock. `lease_timers` has
the timers, and the leader proposes the end of a lease with the term and the number of renewals that it saw. If the
lease was renewed or the leader changed before that, the command has no effect. So a lease never ends before its TTL
after the last renewal.

A new leader restarts the timers. So that long leases still end if leaders keep changing, the leader proposes a
checkpoint at intervals of at least CHECKPOINT_INTERVAL_S. The checkpoints since its last renewal tell how old a lease
is at least, and its timer restarts with the rest of its TTL. A checkpoint only increases one counter.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.store.errors import LEASE_EXISTS, LEASE_NOT_FOUND, EtcdError

CHECKPOINT_INTERVAL_S = 10
"""Part of the format of the state: members must agree on it."""
_SHORT_TTL_MAX_S = 60


@dataclass(slots=True)
class Lease:
    """A lease of `ttl_s` seconds from its last renewal, with the keys that are deleted when it ends."""

    id: int
    ttl_s: int
    renewals: int = 0
    keys: set[bytes] = field(default_factory=set)
    renewed_at_checkpoint: int = 0  # the number of checkpoints before its grant or its last renewal

    @property
    def is_long(self) -> bool:
        """Whether checkpoints count for this lease. After an election, a client needs all of a short TTL to renew."""
        return self.ttl_s > _SHORT_TTL_MAX_S


class LeaseTable:
    """All leases of the store by id, with the keys attached to them."""

    def __init__(self) -> None:
        self.term = 0
        """The term of the last leader that restarted the timers. Only this leader may end leases."""
        self.checkpoints = 0
        self._leases: dict[int, Lease] = {}

    def __len__(self) -> int:
        return len(self._leases)

    def __iter__(self) -> Iterator[Lease]:
        return iter(self._leases.values())

    def find(self, lease_id: int) -> Lease | None:
        """Return a lease; None if it was never granted or has ended."""
        return self._leases.get(lease_id)

    def get(self, lease_id: int) -> Lease:
        """Return a lease. Raises EtcdError if it does not exist."""
        lease = self._leases.get(lease_id)
        if lease is None:
            raise EtcdError(LEASE_NOT_FOUND)
        return lease

    def grant(self, lease_id: int, ttl_s: int) -> Lease:
        """Create a lease. Raises EtcdError if the id is in use."""
        if lease_id in self._leases:
            raise EtcdError(LEASE_EXISTS)
        lease = self._leases[lease_id] = Lease(lease_id, ttl_s, renewed_at_checkpoint=self.checkpoints)
        return lease

    def renew(self, lease: Lease) -> None:
        lease.renewals += 1
        lease.renewed_at_checkpoint = self.checkpoints

    def checkpointed_age_s(self, lease: Lease) -> int:
        """The time that has certainly passed since the last renewal of a lease; 0 for a short lease."""
        # The first checkpoint may have followed the renewal at once.
        intervals = self.checkpoints - lease.renewed_at_checkpoint - 1
        return max(intervals, 0) * CHECKPOINT_INTERVAL_S if lease.is_long else 0

    def forget_checkpoints(self) -> None:
        """Give all leases their full TTL for the next start of their timers."""
        self.checkpoints = 0
        for lease in self:
            lease.renewed_at_checkpoint = 0

    def restore(self, lease_id: int, ttl_s: int, renewals: int) -> None:
        """Restore a lease from a snapshot. Its keys are added with `move_key`."""
        self._leases[lease_id] = Lease(lease_id, ttl_s, renewals)

    def remove(self, lease_id: int) -> None:
        """Delete a lease whose keys were deleted."""
        del self._leases[lease_id]

    def move_key(self, key: bytes, *, old: int, new: int) -> None:
        """Move a key from the lease `old` to the lease `new` (0: no lease)."""
        if old and old != new and (lease := self._leases.get(old)):
            lease.keys.discard(key)
        if new and (lease := self._leases.get(new)):
            lease.keys.add(key)
