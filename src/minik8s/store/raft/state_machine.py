"""The interface of the replicated state machine, to which Raft applies the commands in its log."""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, Protocol, runtime_checkable

from minik8s.store.steps import Steps


class ReplicatedStateMachine(Protocol):
    """A state that commands change. All members have the same state after the same log entries."""

    def apply(self, command: bytes) -> Any:
        """Apply a command, deterministically and without exceptions. The result is returned to the proposer on its
        member."""

    def snapshot(self) -> Iterator[bytes]:
        """Return the state at the time of the call, in chunks. Commands may be applied while it is read."""

    def restore(self, stream: Iterable[bytes]) -> None:
        """Replace the state by a later snapshot. Raises ValueError, and then changes nothing."""


@runtime_checkable
class SteppedStateMachine(Protocol):
    """The additional methods of a state machine whose work may take longer than a heartbeat interval."""

    def apply_steps(self, command: bytes, *, is_awaited: bool) -> Steps[Any]:
        """Do `apply` in steps. Unless the command `is_awaited` on this member, its result is dropped."""

    def load_steps(self, stream: Iterable[bytes]) -> Steps[Callable[[], None]]:
        """Prepare `restore` in steps, which change nothing. Returns the function that completes it.

        A step that takes a chunk from the stream does not ask for another one, which may not have arrived yet.
        """


class InOneStep:
    """Makes a SteppedStateMachine of one that has no steps."""

    def __init__(self, machine: ReplicatedStateMachine) -> None:
        self._machine = machine

    def apply_steps(self, command: bytes, *, is_awaited: bool) -> Steps[Any]:
        yield from ()
        return self._machine.apply(command)

    def load_steps(self, stream: Iterable[bytes]) -> Steps[Callable[[], None]]:
        chunks = []
        for chunk in stream:
            chunks.append(chunk)
            yield
        return partial(self._machine.restore, chunks)
