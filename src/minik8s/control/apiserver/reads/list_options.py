"""Parses the query parameters of a list or watch: resourceVersion, limit, continue, sendInitialEvents. Pure.

Called by `reader`. As upstream's ListOptions: invalid combinations are rejected with upstream's messages, by 422 if
validation finds them, and by 400 if a value cannot be parsed.
"""

import base64
import binascii
from collections.abc import Mapping

import msgspec

from minik8s.api import errors
from minik8s.api.errors import Cause, StatusError
from minik8s.control.apiserver.request.options import parse_boolean_parameter

NEWEST = -1
"""The revision in a token that replaces an expired one: the list continues at the newest revision."""

_ENCODED_AS = "meta.k8s.io/v1"
_MATCHES = ("Exact", "NotOlderThan")


class ContinueToken(msgspec.Struct, frozen=True):
    """A decoded `continue` parameter: where the next page begins, and at which revision.

    The revision is 0 if the previous page had none.
    """

    revision: int
    start: str  # `namespace/name` of the last object on the previous page

    def encode(self) -> str:
        """Returns the value of the `continue` parameter, which is opaque to clients."""
        document = msgspec.json.encode({"v": _ENCODED_AS, "rv": self.revision, "start": self.start})
        return base64.urlsafe_b64encode(document).decode().rstrip("=")


class ListOptions(msgspec.Struct, frozen=True):
    """The parsed query parameters of a list or watch request."""

    revision: int | None  # None: newest; 0: any; otherwise at least this, or exactly this with `is_exact`
    is_exact: bool
    limit: int  # 0: none
    token: ContinueToken | None
    initial_events: bool | None  # sendInitialEvents of a watch; None: not set
    wants_bookmarks: bool
    timeout_s: int  # of a watch; 0: not set


def parse_list_options(query: Mapping[str, str]) -> ListOptions:
    """Parses the options of a list. Raises StatusError Invalid, BadRequest."""
    match, text = query.get("resourceVersionMatch", ""), query.get("resourceVersion", "")
    causes = []
    if match:
        if not text:
            causes.append(
                _forbidden_cause(_MATCH, "resourceVersionMatch is forbidden unless resourceVersion is provided")
            )
        if query.get("continue"):
            causes.append(_forbidden_cause(_MATCH, "resourceVersionMatch is forbidden when continue is provided"))
        if match not in _MATCHES:
            causes.append(_not_supported_cause(_MATCH, match, (*_MATCHES, "")))
        if match == "Exact" and text == "0":
            causes.append(_forbidden_cause(_MATCH, 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"'))
    if "sendInitialEvents" in query:
        causes.append(_forbidden_cause("sendInitialEvents", "sendInitialEvents is forbidden for list"))
    _raise_if_invalid(causes)
    revision, limit = parse_revision(query), _parse_integer_parameter(query, "limit")
    _parse_integer_parameter(query, "timeoutSeconds")  # Validated, but without effect.
    token = decode_continue_token(query["continue"]) if query.get("continue") else None
    if token and revision:
        raise errors.bad_request("specifying resource version is not allowed when using continue")
    # As upstream: the first page of a list is read at exactly this revision, like the following ones.
    is_exact = match == "Exact" or (not match and limit > 0 and bool(revision))
    return ListOptions(revision, is_exact, limit, token, None, False, 0)


def parse_watch_options(query: Mapping[str, str]) -> ListOptions:
    """Parses the options of a watch. Raises StatusError Invalid, BadRequest."""
    match = query.get("resourceVersionMatch", "")
    initial = parse_boolean_parameter(query["sendInitialEvents"]) if "sendInitialEvents" in query else None
    causes = []
    if initial is not None and match != "NotOlderThan":
        causes.append(
            _forbidden_cause(_MATCH, "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan")
        )
    if match:
        if initial is None:
            why = "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"
            causes.append(_forbidden_cause(_MATCH, why))
        if match != "NotOlderThan":
            causes.append(_not_supported_cause(_MATCH, match, ("NotOlderThan",)))
        if query.get("continue"):
            causes.append(_forbidden_cause(_MATCH, "resourceVersionMatch is forbidden when continue is provided"))
    _raise_if_invalid(causes)
    bookmarks = "allowWatchBookmarks" in query and parse_boolean_parameter(query["allowWatchBookmarks"])
    timeout_s, _ = _parse_integer_parameter(query, "timeoutSeconds"), _parse_integer_parameter(query, "limit")
    return ListOptions(parse_revision(query, is_list=False), False, 0, None, initial, bookmarks, timeout_s)


def parse_revision(query: Mapping[str, str], *, is_list: bool = True) -> int | None:
    """Parses resourceVersion; returns None if it is not set.

    Raises StatusError: BadRequest for a list, otherwise without a reason.
    """
    text = query.get("resourceVersion", "")
    if not text:
        return None
    if not (text.isascii() and text.isdigit()):
        why = f'Invalid value: "{text}": strconv.ParseUint: parsing "{text}": invalid syntax'
        if not is_list:
            raise StatusError("", f"resourceVersion: {why}", code=500)
        raise errors.bad_request(f"invalid resource version: resourceVersion: {why}")
    return int(text)


def decode_continue_token(text: str) -> ContinueToken:
    """Parses a `continue` parameter. Raises StatusError BadRequest."""
    try:
        padded = text + "=" * (-len(text) % 4)
        document = msgspec.json.decode(base64.b64decode(padded, altchars=b"-_", validate=True), type=_TokenDocument)
    except (binascii.Error, ValueError):
        raise _bad_token_error("illegal base64 or JSON") from None
    if document.v != _ENCODED_AS:
        raise _bad_token_error(f'server does not recognize this encoded version "{document.v}"')
    if not document.rv:
        raise _bad_token_error(f"incorrect encoded start resourceVersion (version {_ENCODED_AS})")
    if not document.start:
        raise _bad_token_error(f"encoded start key empty (version {_ENCODED_AS})")
    if any(step in ("", ".", "..") for step in document.start.split("/")):
        raise _bad_token_error(document.start)
    return ContinueToken(document.rv, document.start)


_MATCH = "resourceVersionMatch"


class _TokenDocument(msgspec.Struct):
    """The JSON content of a `continue` parameter, in upstream's format."""

    v: str
    rv: int
    start: str


def _bad_token_error(why: str) -> StatusError:
    return errors.bad_request(f"invalid continue token: continue key is not valid: {why}")


def _parse_integer_parameter(query: Mapping[str, str], name: str) -> int:
    text = query.get(name, "") or "0"
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit()):
        raise errors.bad_request(f'strconv.ParseInt: parsing "{text}": invalid syntax')
    if len(digits) > 18:
        raise errors.bad_request(f'strconv.ParseInt: parsing "{text}": value out of range')
    return max(int(text), 0)


def _forbidden_cause(field: str, why: str) -> Cause:
    return Cause("FieldValueForbidden", f"Forbidden: {why}", field)


def _not_supported_cause(field: str, value: str, supported: tuple[str, ...]) -> Cause:
    names = ", ".join(f'"{each}"' for each in supported)
    return Cause("FieldValueNotSupported", f'Unsupported value: "{value}": supported values: {names}', field)


def _raise_if_invalid(causes: list[Cause]) -> None:
    if causes:
        raise errors.invalid("ListOptions", "meta.k8s.io", "", causes)
