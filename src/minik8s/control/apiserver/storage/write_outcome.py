"""Decides whether the error of a request may say that it was not executed, or invite a retry.

503 means that nothing was written, and client-go retries any verb after `Retry-After`. So a request can end with
either only if each write that it has sent is proven to have no effect. `handler` serves each request in a
`WriteOutcome`. Whoever sends a write calls `note_write_sent` before, and `note_write_refused` once it has that proof.

A 429 loses only its `Retry-After`, because `kubectl drain` needs that code, also if an eviction has marked its pod.
"""

from contextvars import ContextVar
from http import HTTPStatus

from minik8s.api.errors import StatusError


class WriteOutcome:
    """A block that serves one request, and corrects the StatusError that leaves it."""

    __slots__ = ("_token", "possible_writes")

    def __enter__(self) -> None:
        self.possible_writes = 0  # that were executed, or still can be
        self._token = _CURRENT.set(self)

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, GeneratorExit):  # The garbage collector closes an abandoned request in any context.
            return
        _CURRENT.reset(self._token)
        if self.possible_writes and isinstance(error, StatusError):
            error.retry_after_s = 0
            if error.code == HTTPStatus.SERVICE_UNAVAILABLE:
                error.code = HTTPStatus.GATEWAY_TIMEOUT.value
                error.reason = "Timeout"
                error.message = f"the request may have been executed, at least in part: {error.message}"
                error.args = (error.message,)


_CURRENT: ContextVar[WriteOutcome | None] = ContextVar("write_outcome", default=None)


def note_write_sent() -> None:
    """Records that the current request may have an effect from now on."""
    if outcome := _CURRENT.get():
        outcome.possible_writes += 1


def note_write_refused() -> None:
    """Records that the last write of the current request has had no effect, and never will."""
    if outcome := _CURRENT.get():
        outcome.possible_writes -= 1
