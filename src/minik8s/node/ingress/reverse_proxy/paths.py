"""Matches request paths against the paths of Ingress rules, and rewrites them. Pure.

Exact matches the whole path. Prefix and ImplementationSpecific match path elements: `/foo` matches `/foo/bar`, but not
`/foobar`. With the annotations `use-regex` and `rewrite-target` paths are regular expressions, as in ingress-nginx.
They are evaluated by RE2, so no pattern can block the proxy. As in nginx, they match bytes, which need not be UTF-8.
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
_RE2.encoding = re2.Options.Encoding.LATIN1
_SAFE = "/:@!$&'()*+,;=~[]"  # what nginx does not escape in a path, beside letters, digits and -._
_SAFE_IN_QUERY = "/:@!$'()*,=~[]"
_URL_STARTS = ("http://", "https://")
_LITERAL_START = re.compile(r"/[\w/-]*(?![?*{])", re.ASCII)  # without a last character that may be missing
_is_pattern = re.compile(r'(?!.*").*[.*+?|(\[$\\{]').match  # In ingress-nginx, a quote would end the pattern.


class PathRule(msgspec.Struct, frozen=True):
    """One path of an Ingress rule, with its pathType."""

    path: str
    type: str = "Prefix"
    is_regex: bool = False
    replaced_path: str = ""  # the path for which a wider rule stands, and whose rank it has

    def precedence(self) -> tuple[bool, int]:
        """Returns a sort key by which the rule that applies comes first: exact paths, then the longest."""
        path = self.replaced_path or self.path
        return self.type != "Exact", -len(path if self.is_regex else path.rstrip("/"))

    def widened(self) -> PathRule:
        """Returns a rule that matches all that this regular expression could match: its literal beginning."""
        literal = None if "|" in self.path else _LITERAL_START.match(self.path)
        return PathRule(
            literal[0] if literal else "/", "ImplementationSpecific", is_regex=True, replaced_path=self.path
        )

    def as_in_ingress_nginx(self, *, host_has_regex: bool) -> PathRule:
        """Returns a rule that matches all that this one matches in ingress-nginx.

        There, ImplementationSpecific is a prefix of characters. One regular expression turns all paths of its host into
        regular expressions for such a prefix, whatever their type.
        """
        path = self.path.rstrip("/")
        if not path or not (host_has_regex or self.type == "ImplementationSpecific"):
            return self
        if self.is_regex:
            rule = msgspec.structs.replace(self, type="ImplementationSpecific")
        else:
            pattern = self.path if host_has_regex and _is_pattern(self.path) else literal_regex(self.path)
            rule = PathRule(pattern, "ImplementationSpecific", is_regex=True, replaced_path=path)
        try:
            rule.check_regex()
        except ValueError:
            return rule.widened()
        return rule

    def matches(self, path: str) -> bool:
        """Returns whether the rule matches a `path` that was normalized."""
        if self.is_regex:
            return self._match(path) is not None
        if self.type == "Exact":
            return path == self.path
        prefix = self.path.rstrip("/")
        return path == prefix or path.startswith(prefix + "/")

    def rewrite(self, path: str, target: str, *, is_escaped: bool = True) -> str:
        """Returns `target` with $1 to $9 replaced: an escaped path or a URL, possibly with a query.

        With the path `/shop/(.*)` and the target `/$1`, a request for `/shop/cart` becomes one for `/cart`.
        `is_escaped` says whether the client's path has escapes or a `+`. Only then does nginx escape groups in a query.
        """
        match = self._match(path)
        assert match, "only what matches is rewritten"

        groups = dict(enumerate([match.group(), *match.groups()]))

        def fill_in(text: str, safe: str) -> str:
            return re.sub(r"\$([0-9])", lambda number: quote(groups.get(int(number[1])) or b"", safe=safe), text)

        new_path, mark, query = quote(target, safe=_SAFE + "?%").partition("?")
        new_path = fill_in(new_path, _SAFE)
        start = "" if new_path.startswith("/") or target.startswith(_URL_STARTS) else "/"
        return start + new_path + mark + fill_in(query, _SAFE_IN_QUERY if is_escaped else _SAFE)

    def check_regex(self) -> None:
        """Raises ValueError if the path is a regular expression that RE2 does not support."""
        if self.is_regex:
            _compile_regex(self.pattern)

    @property
    def pattern(self) -> str:
        """The regular expression that matches at the beginning of a path, if `is_regex`."""
        if self.type == "Exact":
            return f"{self.path}$"
        if self.type == "Prefix":
            return f"{self.path.rstrip('/')}(?:/|$)"
        return self.path

    def _match(self, path: str) -> Any:
        return _compile_regex(self.pattern).match(path.encode(errors="surrogateescape"))


@lru_cache(maxsize=4096)
def _compile_regex(pattern: str) -> Any:
    try:
        return re2.compile(f"(?is)^{pattern}".encode(), options=_RE2)
    except re2.error as error:
        raise ValueError(error.args[0].decode(errors="replace")) from None


def literal_regex(text: str) -> str:
    """Returns a regular expression that matches the bytes of a text, in RE2 and in PCRE."""
    return re.sub(rb"[^\w/-]", lambda match: rb"\x%02x" % ord(match[0]), text.encode()).decode()


def unescape(path: str) -> str:
    """Returns a path without percent escapes. Bytes that are not UTF-8 become surrogates."""
    return unquote(path, errors="surrogateescape")


def escape(path: str) -> str:
    """Returns a path with percent escapes, which stand for the same bytes as before `unescape`."""
    return quote(path, safe=_SAFE, errors="surrogateescape")


_needs_resolving = re.compile(r"[%\0]|/[./]").search  # /a%20b, /a//b or /a/../b
_has_invalid_escape = re.compile(r"%(?![0-9A-Fa-f]{2})").search  # /100%


def normalize(raw_path: str) -> str:
    """Returns the path of a request, unescaped, without `.`, `..` and double slashes.

    A backend may resolve those, so rules must match the resolved path. Otherwise `/public/../admin` would be public.
    Raises ValueError if the path is invalid.
    """
    if raw_path[:1] == "/" and not _needs_resolving(raw_path):
        return raw_path
    if _has_invalid_escape(raw_path):
        raise ValueError("an invalid percent escape")
    path = unescape(raw_path)
    if not path.startswith("/") or "\0" in path:
        raise ValueError("not a path")
    if _leaves_root(path):
        raise ValueError("a path that leaves the root")
    normalized = "/" + posixpath.normpath(path).lstrip("/")
    is_directory = path.endswith(("/", "/.", "/.."))
    return f"{normalized}/" if is_directory and normalized != "/" else normalized


def _leaves_root(path: str) -> bool:
    """Returns whether a `..` goes above the root, as in `/a/../../b`."""
    depth = 0
    for element in path.split("/"):
        if element == "..":
            depth -= 1
        elif element not in ("", "."):
            depth += 1
        if depth < 0:
            return True
    return False
