"""The leases of the store, and the keys attached to them. Part of the replicated state. Pure.

The remaining time of a lease is not stored here, as the replicated state must not depend on a clock. `lease_timers` has
the timers, and the leader proposes the end of a lease with the term and the number of renewals that it saw. If the
lease was renewed or the leader changed before that, the command has no effect. So a lease never ends before its TTL
after the last renewal.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.store.errors import LEASE_EXISTS, LEASE_NOT_FOUND, EtcdError


@dataclass(slots=True)
class Lease:
    """A lease of `ttl_s` seconds from its last renewal, with the keys that are deleted when it ends."""

    id: int
    ttl_s: int
    renewals: int = 0
    keys: set[bytes] = field(default_factory=set)


class LeaseTable:
    """All leases of the store by id, with the keys attached to them."""

    def __init__(self) -> None:
        self.term = 0
        """The term of the last leader that restarted the timers. Only this leader may end leases."""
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
        lease = self._leases[lease_id] = Lease(lease_id, ttl_s)
        return lease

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
