"""Logs the failures of work that is retried: each cause once, until the work has succeeded again.

The library also runs in programs of users, where Python's default handler prints only the text of warnings and errors.
So the text contains the cause.
"""

import re
import traceback

from minik8s.api.errors import StatusError
from minik8s.kit.process.error_text import describe_error
from minik8s.kit.process.log import get_library_logger

_CAUSES_MAX = 8  # of one piece of work; further ones are not logged
_RACES_BEFORE_WARNING = 5
_RACES = ("Conflict", "AlreadyExists", "NotFound")
_VARYING = re.compile(r"\w*\d\w*")  # ports, revisions, uids


class FailureLog:
    """Remembers the causes that were logged for one piece of work, such as a key or a watch."""

    def __init__(self, module: str, **subject: str) -> None:
        """`subject` names the work in each line."""
        self._log = get_library_logger(module)
        self._subject = subject
        self._causes: set[str] = set()
        self._races = 0

    def warn(self, message: str, cause: str, **facts: str) -> None:
        """Log a failure, unless its cause is known."""
        if self._is_new(_VARYING.sub("", cause)):
            self._log.warning(message, **self._subject, **facts, error=cause)

    def warn_of_response(self, message: str, error: StatusError) -> None:
        """Log a failed request. A race with another writer is logged only if retries do not resolve it."""
        if error.reason in _RACES:
            self._races += 1
            if self._races < _RACES_BEFORE_WARNING:
                return
        self.warn(message, error.message, reason=error.reason)

    def report_exception(self, message: str, error: BaseException) -> None:
        """Log the exception that is being handled with its traceback, unless the same lines have raised it before."""
        lines = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
        if self._is_new(f"{type(error)} {lines}"):
            self._log.error(message, **self._subject, error=describe_error(error), exc_info=True)

    def resolve(self, message: str) -> None:
        """Log that the work has succeeded, if a failure was logged."""
        if self._causes:
            self._log.warning(message, **self._subject)
            self._causes.clear()
        self._races = 0

    def _is_new(self, cause: str) -> bool:
        if cause in self._causes or len(self._causes) >= _CAUSES_MAX:
            return False
        self._causes.add(cause)
        return True
