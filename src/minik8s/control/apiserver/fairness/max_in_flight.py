"""Limits the requests in flight: one limit for reads and one for writes, like kube-apiserver's max-in-flight filter.

Called by `request_lifecycle`. With priority and fairness enabled, it only counts. Watches, logs and other long-running
requests do not count. A request beyond the limit gets 429 with `Retry-After: 1`, except for members of system:masters,
as upstream.
"""

import msgspec

from minik8s.api.errors import StatusError, timeout
from minik8s.control.apiserver.request.users import User

READ_VERBS = frozenset({"get", "list", "watch", "head", "options"})
RETRY_AFTER_S = 1


class MaxInFlightConfig(msgspec.Struct, frozen=True):
    """The highest numbers of reads and writes in flight; 0 is no limit. The defaults are kube-apiserver's."""

    read_only_max: int = 400
    mutating_max: int = 200

    @property
    def total_limit(self) -> int:
        """The sum of both limits."""
        return self.read_only_max + self.mutating_max


class MaxInFlightLimiter:
    """Counts the requests in flight, and rejects requests beyond the limits."""

    def __init__(self, config: MaxInFlightConfig) -> None:
        self._limits = {"readOnly": config.read_only_max, "mutating": config.mutating_max}
        self.counts = {"readOnly": 0, "mutating": 0}

    def admit(self, user: User, verb: str) -> str:
        """Counts a request. Returns its kind, which `request_ended` needs. Raises StatusError TooManyRequests."""
        kind = "readOnly" if verb in READ_VERBS else "mutating"
        limit = self._limits[kind]
        if limit and self.counts[kind] >= limit and not user.is_in_group("system:masters"):
            raise too_many_requests()
        self.counts[kind] += 1
        return kind

    def request_ended(self, kind: str) -> None:
        """Counts the end of a request of this kind."""
        self.counts[kind] -= 1

    @property
    def total_in_flight(self) -> int:
        """The number of requests in flight."""
        return sum(self.counts.values())


def too_many_requests(retry_after_s: int = RETRY_AFTER_S) -> StatusError:
    """The 429 error with upstream's message."""
    return StatusError("TooManyRequests", "Too many requests, please try again later.", retry_after_s=retry_after_s)


def request_timed_out() -> StatusError:
    """The 504 error, with the message that the clients of kube-apiserver show for it."""
    why = "the server was unable to return a response in the time allotted, but may still be processing the request"
    return timeout(f"Timeout: {why}")
