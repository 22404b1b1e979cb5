"""Timestamps and durations in CEL: parsing, formatting, and access to their parts. Pure."""

import re
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from zoneinfo import ZoneInfo

from minik8s.api.syntax.duration import parse_duration_ns
from minik8s.control.apiserver.cel.errors import CelError
from minik8s.control.apiserver.cel.functions import Overload, method_overload
from minik8s.control.apiserver.cel.types import DURATION, TIMESTAMP
from minik8s.control.apiserver.cel.values import INT_MAX, INT_MIN, CelDuration, Timestamp

_S = 10**9
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_FIRST_S, _LAST_S = -62135596800, 253402300799  # of the years 1 and 9999
_MOMENT = re.compile(r"(\d{4}-\d\d-\d\d)[Tt](\d\d:\d\d:\d\d)(?:\.(\d{1,30}))?([Zz]|[+-]\d\d:\d\d)", re.ASCII)


def make_timestamp(ns: int) -> Timestamp:
    """Returns a Timestamp. Raises CelError if it is out of range."""
    if not _FIRST_S <= ns // _S <= _LAST_S:
        raise CelError("timestamp overflow")
    return Timestamp(ns)


def make_duration(ns: int) -> CelDuration:
    """Returns a duration. Raises CelError if it is out of range."""
    if not INT_MIN <= ns <= INT_MAX:
        raise CelError("duration overflow")
    return CelDuration(ns)


def parse_timestamp(text: str) -> Timestamp:
    """Parses a timestamp in RFC 3339 format. Raises CelError."""
    match = _MOMENT.fullmatch(text)
    try:
        if match is None:
            raise ValueError(text)
        day, clock, fraction, zone = match.groups()
        at = datetime.fromisoformat(f"{day}T{clock}{'+00:00' if zone in 'Zz' else zone}")
    except ValueError:
        raise CelError(f"type conversion error from 'string' to 'google.protobuf.Timestamp': {text[:64]!r}") from None
    since = at - _EPOCH
    return make_timestamp((since.days * 86400 + since.seconds) * _S + int(f"{fraction or '':0<9.9}"))


def parse_duration(text: str) -> CelDuration:
    """Parses a Go duration such as `1h30m`. Raises CelError."""
    try:
        return CelDuration(parse_duration_ns(text))
    except ValueError:
        message = f"type conversion error from 'string' to 'google.protobuf.Duration': \"{text[:64]}\""
        raise CelError(message) from None


def format_timestamp(at: Timestamp) -> str:
    """Formats a timestamp in RFC 3339, with as many decimal places as needed."""
    seconds, fraction = divmod(at.ns, _S)
    text = (_EPOCH + timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%S").rjust(19, "0")
    return text + (f".{fraction:09}".rstrip("0") if fraction else "") + "Z"


def format_duration(of: CelDuration) -> str:
    """Formats a duration in seconds, as cel-go does: `5400s`."""
    seconds, fraction = divmod(abs(of.ns), _S)
    sign = "-" if of.ns < 0 else ""
    return f"{sign}{seconds}" + (f".{fraction:09}".rstrip("0") if fraction else "") + "s"


def _local_datetime(at: Timestamp, zone: str) -> datetime:
    return (_EPOCH + timedelta(microseconds=at.ns // 1000)).astimezone(_parse_time_zone(zone))


def _parse_time_zone(name: str) -> tzinfo:
    if match := re.fullmatch(r"([+-]?)(\d\d):(\d\d)", name, re.ASCII):
        offset = timedelta(hours=int(match[2]), minutes=int(match[3]))
        return timezone(-offset if match[1] == "-" else offset)
    if name in ("", "UTC"):
        return UTC
    if not re.fullmatch(r"[A-Za-z][A-Za-z0-9_+-]*(/[A-Za-z][A-Za-z0-9_+-]*)*", name):
        raise CelError(f"unknown time zone {name[:64]}")
    try:
        return ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        raise CelError(f"unknown time zone {name[:64]}") from None


_OF_MOMENTS = {
    "getFullYear": lambda at: at.year,
    "getMonth": lambda at: at.month - 1,
    "getDate": lambda at: at.day,
    "getDayOfMonth": lambda at: at.day - 1,
    "getDayOfWeek": lambda at: at.isoweekday() % 7,
    "getDayOfYear": lambda at: at.timetuple().tm_yday - 1,
    "getHours": lambda at: at.hour,
    "getMinutes": lambda at: at.minute,
    "getSeconds": lambda at: at.second,
    "getMilliseconds": lambda at: at.microsecond // 1000,
}
_OF_SPANS = {"getHours": 3600 * _S, "getMinutes": 60 * _S, "getSeconds": _S, "getMilliseconds": 10**6}


def _time_overloads() -> list[Overload]:
    overloads = []
    for name, part in _OF_MOMENTS.items():

        def get(at: Timestamp, zone: str = "UTC", part=part) -> int:  # type: ignore[no-untyped-def]
            return part(_local_datetime(at, zone))

        overloads.append(method_overload(name, TIMESTAMP.name, get))
        overloads.append(method_overload(name, f"{TIMESTAMP.name} string", get))
    for name, unit in _OF_SPANS.items():

        def count(of: CelDuration, unit: int = unit) -> int:
            return abs(of.ns) // unit * (-1 if of.ns < 0 else 1)

        overloads.append(method_overload(name, DURATION.name, count))
    return overloads


TIMES = tuple(_time_overloads())
