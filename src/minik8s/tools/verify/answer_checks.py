"""Checks the answer of each acknowledged call against the store's account. Pure.

An answer is right if it was true at some revision between the call's floor and its ceiling, and at the revision that it
states. The code of a program may build the answer to a write itself, after it has read the key to learn the outcome. So
it may state a later revision at which its write was still in effect, whereas a stub or the store's client may not.
"""

from minik8s.tools.verify.call_bounds import PlacedCall
from minik8s.tools.verify.etcd_model import range_result
from minik8s.tools.verify.history import Delete, Operation, Put, Range, RangeResult, Txn
from minik8s.tools.verify.mistakes import Mistake, MistakeKind, call_mistake, culprit_of, describe_version, quote
from minik8s.tools.verify.revision_bounds import RevisionFloors
from minik8s.tools.verify.run_format import ProgramCall, named_ranges
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.true_answers import (
    is_answer_at,
    is_true_unchanged,
    needs_no_change,
    reads_agree,
    states,
    states_during,
    versions_agree,
)
from minik8s.tools.verify.write_effects import (
    is_in_effect,
    keys_written,
    possible_revisions,
    reported_deletions,
    reported_operations,
    reported_puts,
    reports_change,
    takes_reported_branches,
    writes_in,
)

_EARLIER_STATES_MAX = 1000  # at which a wrong read is tried, to tell whether it is stale


class AnswerChecker:
    """Checks acknowledged calls, which it must get in the order of their ends."""

    def __init__(self, account: StoreAccount) -> None:
        self.permitted_stale_reads = 0
        """The number of stale reads whose callers have asked for serializable ones."""
        self.later_revisions: list[ProgramCall] = []
        """The writes that state a revision at which they were in effect, but were not applied."""
        self.earlier_rounds: list[ProgramCall] = []
        """The updates that account for the change of another round than their last one."""
        self._account = account
        # What a read has returned, no later read may lack. The store is held only to its own answers.
        self._floors = {"program": RevisionFloors(0), "store": RevisionFloors(0)}
        self._is_trial = False

    def check(self, placed: PlacedCall) -> Mistake | None:
        call = placed.call
        request = call.request
        if isinstance(request, Range):
            floor = max(placed.floor, self._floors[culprit_of(call.layer)].before(call.begin_s))
            return self._check_read(call, request, floor, max(floor, placed.ceiling))
        if placed.revision > placed.ceiling:
            text = f"was acknowledged before it was applied at revision {placed.revision}, after a later call's write."
            return call_mistake(MistakeKind.MISSING, call, text)
        if placed.revision and self._has_results_of_change(placed):
            return self._check_revision_of_change(placed)
        if needs_no_change(self._account, placed) or self._shares_put(placed):
            return self._check_revision_without_change(placed)
        if _is_serializable(request) and self._has_old_answer(placed):
            self.permitted_stale_reads += 1
            return None
        return self._write_mistake(placed)

    def is_wrong(self, placed: PlacedCall) -> bool:
        """Check a call within other bounds than its own. Later reads are not held to what it would have seen there."""
        self._is_trial = True
        try:
            return self.check(placed) is not None
        finally:
            self._is_trial = False

    def _check_read(self, call: ProgramCall, request: Range, floor: int, ceiling: int) -> Mistake | None:
        stated = call.answer.revision
        result = next((result for result in call.answer.results if isinstance(result, RangeResult)), None)
        if result is None:
            return None

        def is_true_at(revision: int) -> bool:
            return reads_agree(request, self._read(request, revision), result)

        def mistake(kind: MistakeKind, revision: int, moment: str = "") -> Mistake:
            return call_mistake(
                kind, call, _describe_read(request, result, self._read(request, revision), revision, moment)
            )

        if request.revision > 0:
            return None if is_true_at(request.revision) else mistake(MistakeKind.WRONG_ANSWER, request.revision)
        if stated > ceiling:
            return _future_revision(call)
        if stated >= floor and is_true_at(stated):
            return None
        if stated and self._knows(request, stated) and not is_true_at(stated):
            is_stale = stated >= floor and not is_true_at(floor) and self._is_old(request, result, floor)
            kind = MistakeKind.STALE_READ if is_stale and not request.serializable else MistakeKind.WRONG_ANSWER
            return mistake(kind, stated, ", which its answer states,")

        # No revision before the newest version in the result can have been read.
        first = min(ceiling, max([floor, *(kv.mod_revision for kv in result.kvs or ())]))
        last = floor if stated else ceiling
        for revision in states(self._account, request, min(first, last), last):
            if is_true_at(revision):
                self._raise_floors(call, revision, floor)
                return None

        is_old = self._is_old(request, result, floor)
        if is_old and request.serializable:
            self.permitted_stale_reads += 1
            return None
        return mistake(
            MistakeKind.STALE_READ if is_old else MistakeKind.WRONG_ANSWER, floor, ", before the call began,"
        )

    def _raise_floors(self, call: ProgramCall, revision: int, floor: int) -> None:
        if self._is_trial:
            return
        self._floors["program"].add(call.end_s, revision)
        if revision > floor and call.layer != "program":
            self._floors["store"].add(call.end_s, revision)

    def _is_old(self, request: Range, result: RangeResult, floor: int) -> bool:
        """Whether a result was true before `floor`, or can have been true at a revision that is not tried."""
        newest = max((kv.mod_revision for kv in result.kvs or ()), default=0)
        if newest > floor:
            return False
        if not self._account.covers(request.key, request.end, newest, floor):
            return True
        for tried, revision in enumerate(states(self._account, request, newest, floor)):
            if tried == _EARLIER_STATES_MAX or reads_agree(request, self._read(request, revision), result):
                return True
        return False

    def _has_results_of_change(self, placed: PlacedCall) -> bool:
        call = placed.call
        if call.earlier and not self._can_have_made(call, placed.revision):
            self.earlier_rounds.append(call)
            return True
        if is_answer_at(self._account, call, placed.revision - 1):
            return True
        if call.layer != "program" and call.answer.revision:
            return False
        # Its change can be another one that fits as well, or its code has read the results later.
        return any(is_answer_at(self._account, call, revision) for revision in states_during(self._account, placed))

    def _check_revision_of_change(self, placed: PlacedCall) -> Mistake | None:
        call = placed.call
        stated = call.answer.revision
        if stated in (0, placed.revision):
            return None
        if stated > placed.ceiling:
            return _future_revision(call)
        certain = writes_in(operation for operation in reported_operations(call) if not isinstance(operation, Txn))
        is_in_place = all(is_in_effect(self._account, write, stated) for write in certain)
        if self._knows(call.request, stated) and not is_in_place:
            text = f"states revision {stated}, but was applied at revision {placed.revision}."
            return call_mistake(MistakeKind.WRONG_ANSWER, call, text)
        if reports_change(call):
            self.later_revisions.append(call)
        return None

    def _check_revision_without_change(self, placed: PlacedCall) -> Mistake | None:
        call = placed.call
        stated = call.answer.revision
        if stated > placed.ceiling:
            return _future_revision(call)
        if not stated or not self._knows(call.request, stated) or self._shares_put(placed):
            return None
        if is_true_unchanged(self._account, call, stated):
            return None
        return call_mistake(MistakeKind.WRONG_ANSWER, call, f"states revision {stated}, at which its answer is false.")

    def _shares_put(self, placed: PlacedCall) -> bool:
        """Whether the client has taken an equal put for its own, as it can in a store without write ids."""
        call = placed.call
        is_put_of_client = call.layer == "client" and isinstance(call.request, Put)
        return (
            is_put_of_client and call.answer.revision > placed.floor and self._can_have_made(call, call.answer.revision)
        )

    def _has_old_answer(self, placed: PlacedCall) -> bool:
        """Whether the answer of a transaction was true before its floor, or the account cannot tell."""
        call = placed.call
        revision = call.answer.revision
        if revision >= placed.floor:
            return False
        return not self._knows(call.request, revision) or is_answer_at(self._account, call, revision)

    def _write_mistake(self, placed: PlacedCall) -> Mistake:
        """Say what is wrong with a write or a transaction whose answer is true at no revision."""
        call = placed.call
        account = self._account
        if placed.revision:
            text = f"was applied at revision {placed.revision}, but its results are not those of that revision."
            if isinstance(call.request, Delete):
                count = len(keys_written(account, call.request, placed.revision))
                text = (
                    f"counted {reported_deletions(call)} deleted keys, but had {count} at revision {placed.revision}."
                )
            return call_mistake(MistakeKind.WRONG_ANSWER, call, text)

        operations = reported_operations(call)
        writes = writes_in(operations)
        branch = Txn(success=tuple(operations))
        fitting = possible_revisions(account, reported_puts(call) or writes, placed.floor, placed.ceiling)
        for revision in fitting:
            if self._can_have_made(call, revision) and call.answer.revision in (0, revision):
                text = f"was acknowledged, but its change at revision {revision} is that of another call, too."
                return call_mistake(MistakeKind.MISSING, call, text)
            if keys_written(account, branch, revision) and not takes_reported_branches(account, call, revision - 1):
                text = f"was applied at revision {revision}, where its conditions choose the other branch."
                return call_mistake(MistakeKind.WRONG_ANSWER, call, text)
        if writes_in(operation for operation in operations if not isinstance(operation, Txn)):
            told = f" as revision {call.answer.revision}" if call.answer.revision else ""
            text = f"was acknowledged{told}, but the store has no such change after revision {placed.floor}."
            return call_mistake(MistakeKind.MISSING, call, text)
        verb = "succeeded" if call.answer.succeeded else "not succeeded"
        text = f"has {verb}, says its answer, which fits no revision from {placed.floor} to {placed.ceiling}."
        is_old = 0 < call.answer.revision < placed.floor
        return call_mistake(MistakeKind.STALE_READ if is_old else MistakeKind.WRONG_ANSWER, call, text)

    def _can_have_made(self, call: ProgramCall, revision: int) -> bool:
        has_keys = bool(keys_written(self._account, call.request, revision))
        return has_keys and takes_reported_branches(self._account, call, revision - 1)

    def _knows(self, request: Operation, revision: int) -> bool:
        return all(self._account.covers(key, end, revision, revision) for key, end, _ in named_ranges(request))

    def _read(self, request: Range, revision: int) -> RangeResult:
        return range_result(request, self._account.select(request.key, request.end, revision))


def _future_revision(call: ProgramCall) -> Mistake:
    text = f"states revision {call.answer.revision}, which did not exist when it returned."
    return call_mistake(MistakeKind.WRONG_ANSWER, call, text)


def _describe_read(request: Range, actual: RangeResult, expected: RangeResult, revision: int, moment: str) -> str:
    actual_kvs = {kv.key: kv for kv in actual.kvs or ()}
    expected_kvs = {kv.key: kv for kv in expected.kvs or ()}
    contrast = f"but at revision {revision}{moment} the store had"
    for key in sorted(actual_kvs.keys() | expected_kvs.keys()):
        if not versions_agree(expected_kvs.get(key), actual_kvs.get(key)):
            subject = f" for {quote(key)}" if request.end else ""
            returned = describe_version(actual_kvs.get(key))
            stored = describe_version(expected_kvs.get(key))
            if stored == returned:
                stored = "another version number or create revision"
            return f"returned {returned}{subject}, {contrast} {stored}."
    counts = [len(read.kvs or ()) + read.omitted for read in (actual, expected)]
    return f"counted {counts[0]} keys, {contrast} {counts[1]}."


def _is_serializable(request: Operation) -> bool:
    """Whether a member answers a request alone. As in etcd, that includes a transaction that has only conditions."""
    if isinstance(request, Txn):
        return all(map(_is_serializable, (*request.success, *request.failure)))
    return isinstance(request, Range) and request.serializable
