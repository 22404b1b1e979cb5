"""Withdraws the expiry of a lease that is not in the log yet, as soon as it could mean another lease.

An expiry names its lease only by id, and a client may revoke the lease and use the id again. So an expiry must not wait
beyond the end of its lease, nor be passed on to the next leader as other commands are.
"""

from asyncio import Task


class PendingExpiries:
    """The tasks that propose expiries. The command of a cancelled task is not sent any more."""

    def __init__(self) -> None:
        self._tasks: dict[int, Task[object]] = {}

    def add(self, lease_id: int, task: Task[object]) -> None:
        self._tasks[lease_id] = task
        task.add_done_callback(lambda _: self._tasks.pop(lease_id, None))

    def leadership_changed(self, is_leader: bool, term: int) -> None:
        for task in self._tasks.values():
            task.cancel()

    def lease_ended(self, lease_id: int) -> None:
        if task := self._tasks.get(lease_id):
            task.cancel()

    def lease_renewed(self, lease: object) -> None:
        """Does nothing: the state machine ignores an expiry that follows a renewal."""

    def revision_committed(self, revision: int) -> None:
        """Does nothing: leases do not depend on revisions."""

    def state_restored(self, revision_before: int) -> None:
        """Does nothing: a leader gets no snapshot."""
