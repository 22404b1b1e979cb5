"""Compiles regular expressions in schemas with RE2, as Go does: matching takes linear time for any expression."""

from typing import Any

import re2

from minik8s.control.apiserver.cel.regex_cache import compile_re2

# Go's error messages, by those of the RE2 library.
_GO_MESSAGES = {
    "missing ]": "missing closing ]",
    "missing )": "missing closing )",
    "trailing \\": "trailing backslash at end of expression",
    "no argument for repetition operator": "missing argument to repetition operator",
    "invalid repetition size": "invalid repeat count",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "invalid named capture group": "invalid named capture",
}


def compile_pattern(pattern: str) -> Any:
    """Returns the compiled expression, whose `search` looks for a match. Raises ValueError if it is invalid."""
    try:
        return compile_re2(pattern)
    except re2.error as error:
        raise ValueError(_error_message(error)) from None


def _error_message(error: Exception) -> str:
    detail = error.args[0] if error.args else ""
    text = detail.decode(errors="replace") if isinstance(detail, bytes) else str(detail)
    problem, _, fragment = text.partition(": ")
    return f"error parsing regexp: {_GO_MESSAGES.get(problem, problem)}: `{fragment}`"
