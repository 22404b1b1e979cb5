"""Proposes how one wrong call can explain what looks like the mistakes of several. Pure.

A call that has done something else than its record says misleads the judgement of the others: its change is put down
to them, or its word makes their answers look stale. `run_report` judges the run again with each proposal, and takes
one only if fewer mistakes remain. The call itself stays a mistake, so no run passes because of this.
"""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from minik8s.tools.verify.call_bounds import PlacedCall
from minik8s.tools.verify.history import CallResponse, Compare, Delete, Txn, in_range
from minik8s.tools.verify.mistakes import Mistake, MistakeKind, call_mistake, quote, shortened
from minik8s.tools.verify.run_format import ProgramCall
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.write_effects import reported_puts

_REVISIONS_MAX = 20  # that are looked at for one call


class SingleCause(NamedTuple):
    """A call, what it can really have done, and its mistake in that case."""

    call: ProgramCall
    real_call: ProgramCall
    mistake: Mistake


def propose_single_causes(
    account: StoreAccount, calls: Sequence[PlacedCall], mistakes: Sequence[Mistake]
) -> Iterator[SingleCause]:
    """Yield the proposals for these mistakes. `calls` are sorted by their ends."""
    accused = {id(mistake.call) for mistake in mistakes if mistake.call}
    last_unstated_put = None
    for placed in calls:
        call = placed.call
        if id(call) in accused:
            yield from _other_deletions(account, placed)
            if last_unstated_put and last_unstated_put.end_s < call.begin_s:
                yield _lost_put(last_unstated_put)
                last_unstated_put = None
        elif _is_own_acknowledgement(call) and not call.answer.revision and reported_puts(call):
            last_unstated_put = call


def _is_own_acknowledgement(call: ProgramCall) -> bool:
    """A stub and the store's client send what their records say, and only pass on the store's word."""
    return call.layer == "program" and call.outcome == "ok"


def _other_deletions(account: StoreAccount, placed: PlacedCall) -> Iterator[SingleCause]:
    """A deletion that is wrong in any case can have sent another range."""
    call = placed.call
    request = call.request
    if not (isinstance(request, Delete) and _is_own_acknowledgement(call)):
        return
    during_call = range(placed.floor + 1, placed.ceiling + 1)
    for revision in [call.answer.revision] if call.answer.revision else islice(during_call, _REVISIONS_MAX):
        keys = account.deleted_keys(revision)
        others = [quote(key) for key in keys if not in_range(key, request.key, request.end)]
        if others and len(keys) == len(account.changes_at(revision)):
            real_call = _deletion_at(revision, account, call)
            text = f"fits no change as it is recorded, and was open when revision {revision} deleted "
            yield SingleCause(
                call, real_call, call_mistake(MistakeKind.DELETED_TOO_MUCH, call, f"{text}{shortened(others)}.")
            )


def _deletion_at(revision: int, account: StoreAccount, call: ProgramCall) -> ProgramCall:
    """Return a call that fits the deletions of this revision, and no others."""
    keys = account.deleted_keys(revision)
    versions = filter(None, (account.get(key, revision - 1) for key in keys))
    conditions = tuple(Compare(key=kv.key, target="mod", value=kv.mod_revision) for kv in versions)
    request = Txn(compare=conditions, success=tuple(map(Delete, keys)))
    return replace(call, request=request, answer=CallResponse(revision=revision, succeeded=True))


def _lost_put(call: ProgramCall) -> SingleCause:
    text = "was acknowledged, but several later calls show the store without its change."
    real_call = replace(call, outcome="unknown", answer=CallResponse())
    return SingleCause(call, real_call, call_mistake(MistakeKind.MISSING, call, text))
