"""The errors that the client raises."""


class StoreError(Exception):
    """A call has failed. Unless the error is an OutcomeUnknown, the call has changed no key, and never will."""


class OutcomeUnknown(StoreError):
    """A write may have been applied, and the client cannot find out. It is never applied twice."""


class StoreUnavailable(StoreError):
    """The timeout has passed: no member has served the call, or `update` has lost each race for its key."""


class PermissionDenied(StoreError):
    """The user or the password is wrong or missing, or the user lacks a permission."""


class Compacted(StoreError):
    """A read or a watch needs a revision that is compacted, or the store was restored under a watch.

    For a watch, `compact_revision` is the oldest revision from which another one can start.
    """

    def __init__(self, message: str, compact_revision: int = 0) -> None:
        super().__init__(message)
        self.compact_revision = compact_revision


class LeaseExpired(StoreError):
    """The lease of a key has expired, or was revoked."""


class LockLost(StoreError):
    """The client has lost a lock or a leadership, or its place among those who wait for it."""


class LockTimeout(StoreError):
    """Another client still has the lock or the leadership, and the time to wait has passed."""
