"""Decides how the request that `minik8s why` has tried and the results of its rules combine into one answer. Pure.

An observation outranks a rule. `diagnosis_runner` calls this for every kind of object, and for URLs.
"""

from collections.abc import Sequence
from enum import Enum
from http import HTTPStatus
from typing import NamedTuple

from msgspec.structs import replace

from minik8s.tools.why.answers.diagnosis import (
    Diagnosis,
    EffectOnRequests,
    Level,
    TriedRequest,
    gravest,
    unknown_diagnosis,
)

_ASK_FOR_URL = "That is neither success nor failure. Ask for a URL that should work: minik8s why URL"


class RequestOutcome(Enum):
    """What a request has shown."""

    WORKED = "worked"
    REACHED = "reached"  # The server has refused the method, so the route works, and nothing is known of the page.
    CONNECTED = "connected"  # A port that is not known to speak HTTP has accepted a connection, and got no request.
    UNCLEAR = "unclear"  # A guessed path has got a redirect or a client's error.
    FAILED = "failed"


class ObservedRequest(NamedTuple):
    """A request and its result, as a verdict needs them."""

    outcome: RequestOutcome
    text: str  # says what has happened to it
    advice: str = ""  # for a failure that no rule explains
    request: TriedRequest | None = None
    backend: str = ""  # of an Ingress; "" if it is not known
    path: str = ""
    is_asked_for: bool = False  # The user has given its URL, so the answer begins with its result.


def decide_verdict(findings: Sequence[Diagnosis], observed: ObservedRequest | None) -> Diagnosis:
    """Returns the answer for an object. `findings` are the results of its rules, the weightiest one first."""
    if observed is None:
        return findings[0]
    has_failed = observed.outcome is RequestOutcome.FAILED
    verdict = _explain_failure(findings, observed) if has_failed else _weigh_against(findings, observed)
    if observed.is_asked_for:
        verdict = verdict.with_symptom(observed.text)
    return replace(verdict, request=observed.request)


def _explain_failure(findings: Sequence[Diagnosis], observed: ObservedRequest) -> Diagnosis:
    """Returns the finding that explains a failed request best. The request is the symptom that a hint has lacked."""
    request = observed.request or TriedRequest(())
    has_no_page = bool(request.error) or request.status >= HTTPStatus.BAD_REQUEST  # unlike a redirect
    causes = [finding for finding in findings if _may_explain(finding, observed)]
    cause = gravest(sorted(causes, key=_predicts_failure, reverse=True))
    first = findings[0]
    if cause and cause.level is Level.PROBLEM:
        return cause
    if cause and cause.is_hint and has_no_page:
        cause = replace(cause, level=Level.PROBLEM, assumption=cause.assumption or "that is the cause")
    if not cause and first.is_problem:  # It has to be corrected, too, but that will not help the request.
        advice = f"{first.advice} This does not explain the result of the request. {observed.advice}".strip()
        return _with_result(replace(first, advice=advice), observed, "apart from that,")
    answer = cause or unknown_diagnosis(first.cause, observed.advice).with_details(*first.details)
    if request.error or request.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        answer = answer.with_level(min(answer.level, Level.UNEXPLAINED))
    return _with_result(answer, observed, "and" if cause else "but")


def _may_explain(finding: Diagnosis, observed: ObservedRequest) -> bool:
    affects = finding.affects
    if (finding.has_passed and not _predicts_failure(finding)) or affects.effect is EffectOnRequests.NONE:
        return False
    return not (affects.backend and observed.backend) or affects.backend == observed.backend


def _weigh_against(findings: Sequence[Diagnosis], observed: ObservedRequest) -> Diagnosis:
    """Returns the weightiest finding beside a request that has not failed. One that it refutes is only a hint."""
    first = findings[0]
    if first.is_healthy and observed.outcome is RequestOutcome.WORKED and observed.is_asked_for:
        return replace(first, checked=("this request", *first.checked))
    if first.has_passed and observed.outcome is RequestOutcome.UNCLEAR:
        if hints := [finding for finding in findings if finding.is_hint and _may_explain(finding, observed)]:
            return _with_result(hints[0], observed, "and")
        return _with_result(unknown_diagnosis(first.cause, _ASK_FOR_URL).with_details(*first.details), observed, "but")
    if not _is_refuted(first, observed):
        return first
    for finding in findings:
        if finding.is_problem and not _is_refuted(finding, observed):
            return finding
    hint = replace(first.as_hint(), assumption=first.assumption or "other requests fail")
    return _with_result(hint, observed, "but")


def _is_refuted(finding: Diagnosis, observed: ObservedRequest) -> bool:
    """Whether a finding predicts the failure of this very request, which has got through."""
    affects = finding.affects
    if not _predicts_failure(finding) or affects.backend not in ("", observed.backend):
        return False
    if affects.paths:
        return observed.outcome is RequestOutcome.WORKED and set(affects.paths) == {observed.path}
    return observed.outcome in (RequestOutcome.WORKED, RequestOutcome.REACHED)


def _predicts_failure(finding: Diagnosis) -> bool:
    return finding.affects.effect is EffectOnRequests.FAILURE


def _with_result(finding: Diagnosis, observed: ObservedRequest, conjunction: str) -> Diagnosis:
    if observed.is_asked_for:
        return finding
    return replace(finding, cause=f"{finding.cause.rstrip('.')}; {conjunction} {observed.text}")
