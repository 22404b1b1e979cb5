"""Validation of a number of pods or a percentage of them, such as maxUnavailable."""

import re

from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.bodies.validation_causes import validate_non_negative

_PERCENT_WRONG = (
    "a valid percent string must be a numeric string followed by an ending '%' "
    "(e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')"
)


def validate_int_or_percent(share: int | str, path: str, *, limit: int | None = None) -> list[Cause]:
    """Returns errors for a number or percentage. `limit` is the highest percentage."""
    if isinstance(share, int):
        return validate_non_negative(path, share)
    if not re.fullmatch("[0-9]+%", share, re.ASCII):
        return [invalid(path, share, _PERCENT_WRONG)]
    digits = share[:-1].lstrip("0")
    if limit is not None and (len(digits) > len(str(limit)) or int(digits or "0") > limit):
        return [invalid(path, share, f"must not be greater than {limit}%")]
    return []


def is_zero(share: int | str) -> bool:
    """Whether the value is 0, 0% or invalid."""
    if isinstance(share, int):
        return share == 0
    return re.fullmatch("[-+]?0*[1-9][0-9]*|0*[1-9][0-9]*%", share, re.ASCII) is None
