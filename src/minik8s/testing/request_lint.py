"""Finds suspicious API requests of a program under test: endless loops, conflicts, rejected requests. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime

from minik8s.cluster.clients.request_log import LoggedRequest

_IDLE_WRITES = 4
"""From this many writes of an object that change nothing, they are reported as a loop."""
_READS_PER_S = 10
_READS = 50
"""From this many reads of an object at this rate, they are reported as a loop."""
_CLOSED_BY_CLIENT = 499


def suspicious_requests(requests: Iterable[LoggedRequest]) -> Iterator[str]:
    """Yield a line for each pattern of requests that indicates a bug in the client, in the order of time."""
    groups: dict[tuple[str, ...], list[LoggedRequest]] = defaultdict(list)
    for request in requests:
        program = request.user_agent.partition(" ")[0] or request.user
        groups[program, request.verb, request.resource, request.name].append(request)

    findings = []
    for (program, verb, resource, name), group in groups.items():
        action = " ".join(part for part in (verb, resource, name) if part)
        findings += [(group[0].at, f"{program}: {action}: {text}") for text in _loop_findings(verb, group)]
        findings += [(at, f"{program}: {action}: {text}") for at, text in _refusal_findings(verb, group)]
    yield from (line for _, line in sorted(findings, key=lambda finding: finding[0]))


def _loop_findings(verb: str, requests: list[LoggedRequest]) -> Iterator[str]:
    count = len(requests)
    idle_writes = [
        request for request in requests if request.is_write and request.code < 400 and not request.has_changed
    ]
    if len(idle_writes) >= _IDLE_WRITES:
        yield f"{len(idle_writes)} of {count} writes changed nothing"
    if count >= _READS and verb in ("get", "list"):
        duration_s = _duration_s(requests)
        if count > _READS_PER_S * duration_s:
            yield f"{count} times within {duration_s:.1f} s"


def _refusal_findings(verb: str, requests: list[LoggedRequest]) -> Iterator[tuple[str, str]]:
    """Yield each kind of failure, after the time at which it first happened."""
    harmless_codes = (404, _CLOSED_BY_CLIENT) if verb == "watch" else (404,)
    failures: dict[tuple[int, str, bool], list[LoggedRequest]] = defaultdict(list)
    for request in requests:
        if request.is_lost or (request.code >= 400 and request.code not in harmless_codes):
            failures[request.code, request.fault, request.is_lost].append(request)
    for alike in failures.values():
        last = alike[-1]
        times = f" ({len(alike)} times)" if len(alike) > 1 else ""
        if last.is_lost:
            cause = f" by the injected fault {last.fault}" if last.fault else ""
            result = "cut" if last.fault == "cut-answer" else f"replaced with {last.code}" if last.fault else "lost"
            yield alike[0].at, f"executed, response {result}{cause}{times}"
        elif last.fault == "cut":
            yield alike[0].at, f"not executed, connection closed by the injected fault cut{times}"
        else:
            cause = f" with the injected fault {last.fault}" if last.fault else ""
            yield alike[0].at, f"{last.code}{cause}{times}: {last.message}"


def _duration_s(requests: list[LoggedRequest]) -> float:
    first = datetime.fromisoformat(requests[0].at)
    last = datetime.fromisoformat(requests[-1].at)
    return (last - first).total_seconds()
