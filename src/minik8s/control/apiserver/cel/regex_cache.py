"""Compiles the regular expressions of schemas and of CEL with RE2, and keeps the last 32 MiB of them.

The limit is one of size, because a pattern of twenty characters can take megabytes.
"""

import threading
from typing import Any

import re2

from minik8s.kit.data.bounded_cache import SizeLimitedCache

_BYTES_MAX = 32 * 1024 * 1024
_INSTRUCTION_BYTES = 32  # with those of the reverse program
_PATTERN_BYTES = 16 * 1024  # besides its instructions

_OPTIONS = re2.Options()
_OPTIONS.log_errors = False
_OPTIONS.max_mem = 8 << 20  # RE2 copies a Unicode class for each repetition, as in `[\p{L}\p{N}]{1,256}`.


def _size_bytes(text: str, pattern: Any) -> int:
    return _PATTERN_BYTES + _INSTRUCTION_BYTES * (len(text) + int(pattern.programsize))


_patterns: SizeLimitedCache[str, Any] = SizeLimitedCache(_BYTES_MAX, _size_bytes)
_lock = threading.Lock()


def compile_re2(text: str) -> Any:
    """Returns the compiled expression. Raises re2.error. Any thread may call it."""
    if (pattern := _patterns.get(text)) is None:
        pattern = re2.compile(text, options=_OPTIONS)
        re2.purge()  # The library's own cache has no limit of size.
        with _lock:
            _patterns.put(text, pattern)
    return pattern
