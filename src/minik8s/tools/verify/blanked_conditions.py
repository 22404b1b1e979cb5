"""Takes the conditions on values of Secrets out of the calls, because a history has neither side of them. Pure."""

from collections.abc import Sequence

from msgspec.structs import replace

from minik8s.tools.verify.history import CallResponse, Operation, Txn
from minik8s.tools.verify.mistakes import describe_call
from minik8s.tools.verify.run_format import SECRETS, ProgramCall
from minik8s.tools.verify.write_effects import rounds_of


def without_blanked_conditions(calls: Sequence[ProgramCall], notes: list[str]) -> list[ProgramCall]:
    """Return the calls. One with such a condition may have run either branch, and gets a note."""
    checkable = []
    blanked = []
    for call in calls:
        if not _has_blanked_condition(call.request):
            checkable.append(call)
            continue
        blanked.append(call)
        last, *earlier = (_decided(request, holds=holds) for request in rounds_of(call) for holds in (True, False))
        checkable.append(replace(call, request=last, earlier=tuple(earlier), outcome="unknown", answer=CallResponse()))
    if blanked:
        notes.append(
            f"Transactions that are not checked, because they compare the value of a Secret: {len(blanked)}. "
            f"For example, {describe_call(blanked[0])}."
        )
    return checkable


def _has_blanked_condition(request: Operation) -> bool:
    if not isinstance(request, Txn):
        return False
    return _compares_secret(request) or any(map(_has_blanked_condition, (*request.success, *request.failure)))


def _compares_secret(txn: Txn) -> bool:
    return any(compare.target == "value" and compare.key.startswith(SECRETS) for compare in txn.compare)


def _decided(request: Operation, *, holds: bool) -> Operation:
    if not isinstance(request, Txn):
        return request
    success = tuple(_decided(operation, holds=holds) for operation in request.success)
    failure = tuple(_decided(operation, holds=holds) for operation in request.failure)
    if _compares_secret(request):
        return Txn(success=success if holds else failure)
    return Txn(request.compare, success, failure)
