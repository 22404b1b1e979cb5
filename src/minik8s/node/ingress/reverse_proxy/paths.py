"""Matches request paths against the paths of Ingress rules, and rewrites them. Pure.

Exact matches the whole path. Prefix and ImplementationSpecific match path elements: `/foo` matches `/foo/bar`, but not
`/foobar`. With the annotations `use-regex` and `rewrite-target` paths are regular expressions, as in ingress-nginx.
They are evaluated by RE2, so no pattern can block the proxy.
"""

import posixpath
import re
from functools import lru_cache
from typing import Any
from urllib.parse import quote, unquote

import msgspec
import re2

_RE2 = re2.Options()
_RE2.log_errors = False
_SAFE = "/:@!$&'()*+,;=~"  # characters that need no escaping in a path, beside letters, digits and -._


class PathRule(msgspec.Struct, frozen=True):
    """One path of an Ingress rule, with its pathType."""

    path: str
    type: str = "Prefix"
    is_regex: bool = False

    def precedence(self) -> tuple[bool, int]:
        """Returns a sort key by which the rule that applies comes first: exact paths, then the longest."""
        return self.type != "Exact", -len(self.path if self.is_regex else self.path.rstrip("/"))

    def matches(self, path: str) -> bool:
        """Returns whether the rule matches a `path` that was normalized."""
        if self.is_regex:
            return self._path_regex().match(path) is not None
        if self.type == "Exact":
            return path == self.path
        prefix = self.path.rstrip("/")
        return path == prefix or path.startswith(prefix + "/")

    def rewrite(self, path: str, target: str) -> str:
        """Returns the escaped path for the backend: `target`, possibly with a query, with $1 to $9 replaced."""
        match = self._path_regex().match(path)
        assert match, "only what matches is rewritten"

        def group(reference: re.Match[str]) -> str:
            number = int(reference[1])
            return quote((match.group(number) or "") if number <= match.re.groups else "", safe=_SAFE)

        rewritten = re.sub(r"\$(\d)", group, quote(target, safe=_SAFE + "?%"))
        return rewritten if rewritten.startswith("/") else f"/{rewritten}"

    def check_regex(self) -> None:
        """Raises ValueError if the path is a regular expression that RE2 does not support."""
        if self.is_regex:
            self._path_regex()

    def _path_regex(self) -> Any:
        end = {"Exact": "$", "Prefix": "(?:/|$)"}.get(self.type, "")
        return _compile_regex(f"(?is)^{self.path.rstrip('/') if self.type == 'Prefix' else self.path}{end}")


@lru_cache(maxsize=4096)
def _compile_regex(pattern: str) -> Any:
    try:
        return re2.compile(pattern, options=_RE2)
    except re2.error as error:
        raise ValueError(error.args[0].decode(errors="replace")) from None


_needs_resolving = re.compile(r"[%\0]|/[./]").search


def normalize(raw_path: str) -> str:
    """Returns the path of a request, unescaped, without `.`, `..` and double slashes. Raises ValueError if it is
    invalid.

    A backend may resolve those, so rules must match the resolved path. Otherwise `/public/../admin` would be public.
    """
    if raw_path[:1] == "/" and not _needs_resolving(raw_path):
        return raw_path
    path = unquote(raw_path)
    if not path.startswith("/") or "\0" in path:
        raise ValueError("not a path")
    depth = 0
    for element in path.split("/"):
        depth += {"": 0, ".": 0, "..": -1}.get(element, 1)
        if depth < 0:
            raise ValueError("a path that leaves the root")
    normalized = "/" + posixpath.normpath(path).lstrip("/")
    is_directory = path.endswith(("/", "/.", "/.."))
    return f"{normalized}/" if is_directory and normalized != "/" else normalized
