"""Carries out a committed entry of the log: a batch of commands, or a change of the members.

`apply_scheduler` decides when. Commands go to the state machine, and their results to the proposer.
"""

from collections.abc import Callable

from minik8s.kit.process.log import get_logger
from minik8s.store.raft.cluster_configuration import decode_entry
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import decode_batch
from minik8s.store.raft.proposer import Proposer
from minik8s.store.raft.state_machine import SteppedStateMachine
from minik8s.store.steps import Steps

log = get_logger(__name__)


class EntryApplier:
    """Applies entries, and calls `on_applied` with the index and size of each.

    It calls `on_removed` when an entry removes this member from the cluster.
    """

    def __init__(
        self,
        config: RaftConfig,
        journal: Journal,
        machine: SteppedStateMachine,
        proposer: Proposer,
        *,
        on_applied: Callable[[int, int], None],
        on_removed: Callable[[], None],
    ) -> None:
        self._config = config
        self._journal = journal
        self._machine = machine
        self._proposer = proposer
        self._on_applied = on_applied
        self._on_removed = on_removed

    def apply_steps(self, index: int, term: int, entry: bytes) -> Steps[None]:
        """Apply an entry. It may be interrupted between two commands, and between the steps of one."""
        batch = decode_batch(entry)
        self._proposer.requeue_older_term_batches(term)
        if batch:
            results: list[object] = []
            is_awaited = self._proposer.is_awaited(batch)
            for command in batch.commands:
                if results:  # Other work may run between two commands.
                    yield
                result = yield from self._machine.apply_steps(command, is_awaited=is_awaited)
                results.append(result)
            self._proposer.on_batch_applied(batch, results)
        elif configuration := decode_entry(entry):
            log.info("members changed", member=self._config.name, members=",".join(sorted(configuration.members)))
            if self._config.name not in configuration.members and self._is_own_removal(index):
                self._on_removed()
        self._on_applied(index, len(entry))

    def _is_own_removal(self, index: int) -> bool:
        """Whether the list of members at `index`, which lacks this member's name, is the one that removes it.

        A list also lacks the name if it is from before this member joined, or if a later list adds the member again.
        """
        if index <= self._journal.join_index:
            return False
        name = self._config.name
        previous = self._journal.configuration_at(index - 1)
        was_member = name in previous.members if previous else not self._config.joins
        return was_member and name not in self._journal.configuration.members
