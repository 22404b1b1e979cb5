"""Resource quantities (`500m`, `1.5Gi`, `2e3`): exact parsing, rounding and canonical form.

As k8s.io/apimachinery/pkg/api/resource: no floats, a precision of a billionth, and the shortest form without loss.
Amounts are Fractions of the base unit (cores, bytes, pieces).
"""

import re
from fractions import Fraction
from math import ceil, floor

from minik8s.kit.data.bounded_cache import cached_for_short_texts

FORMAT_WRONG = (
    "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"  # upstream's words
)
SUFFIX_WRONG = "unable to parse quantity's suffix"

# The power of 10, and the power of 2, that each suffix stands for.
_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}
_DECIMAL_SUFFIXES = {exponent: suffix for suffix, exponent in _DECIMAL.items()}
_BINARY_SUFFIXES = {exponent: suffix for suffix, exponent in _BINARY.items()}
_SHAPE = re.compile(r"([+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+))([eEinumkKMGTP]*[-+]?[0-9]*)")  # 1.5Gi: number and suffix
_CANONICAL = re.compile(r"[1-9][0-9]{0,14}(?<!000)")  # most numbers without a suffix: 1500, but not 2000, which is 2k
_EXPONENT = re.compile(r"[eE]([-+]?[0-9]{1,3})")  # e3 or E-6
_NANO = Fraction(1, 10**9)
# Upstream stores an amount as an integer only up to so many decimal digits.
_BINARY_INTEGER_DIGITS_MAX = 14
_DECIMAL_INTEGER_DIGITS_MAX = 18


@cached_for_short_texts(4096)
def parse(text: str) -> Fraction:
    """Parses a quantity. Raises ValueError with upstream's message."""
    amount, _ = _parse_amount_and_notation(text)
    return amount


def notation_of(text: str) -> str:
    """Returns the notation of a quantity: decimal, binary or exponent."""
    _, notation = _parse_amount_and_notation(text)
    return notation


def is_integer(text: str) -> bool:
    """Whether upstream stores the amount as an integer: not if it has a fraction (`1.0`) or many digits."""
    match = _SHAPE.fullmatch(text)
    if match is None:
        return False
    number, suffix = match.groups()
    whole, _, fraction = number.lstrip("+-0").partition(".")
    whole_digits = max(len(whole), 1)
    if suffix in _BINARY:
        suffix_digits = _BINARY[suffix] * 3 // 10  # 2**10 is about 10**3.
        return not fraction and whole_digits + suffix_digits <= _BINARY_INTEGER_DIGITS_MAX

    exponent = _DECIMAL[suffix] if suffix in _DECIMAL else int(suffix[1:])
    has_few_digits = whole_digits + len(fraction) <= _DECIMAL_INTEGER_DIGITS_MAX
    return has_few_digits and exponent >= len(fraction) and abs(parse(text)) < 2**63


def milli_value(text: str) -> int:
    """Returns the amount in thousandths, rounded up, as for CPU."""
    return ceil(parse(text) * 1000)


def integer_value(text: str) -> int:
    """Returns the amount rounded up, as for bytes and numbers of pods."""
    return ceil(parse(text))


@cached_for_short_texts(4096)
def canonicalize_quantity(text: str) -> str:
    """Returns the canonical form, as the API stores it: `1000m` → `1`, `1024Mi` → `1Gi`, `0.5` → `500m`."""
    if _CANONICAL.fullmatch(text):
        return text
    amount, form = _parse_amount_and_notation(text)
    return format_quantity(amount, form)


@cached_for_short_texts(4096)
def canonicalize_resource_amount(text: str) -> str:
    """Returns the canonical form for an amount of a resource, rounded up to thousandths: `100u` → `1m`."""
    if _CANONICAL.fullmatch(text):
        return text
    amount, form = _parse_amount_and_notation(text)
    return format_quantity(Fraction(_round_away_from_zero(amount * 1000), 1000), form)


def format_quantity(amount: Fraction | int, form: str = "decimal") -> str:
    """Formats an amount in canonical form; `form` is decimal, binary or exponent."""
    amount = Fraction(amount)
    if not amount:
        return "0"
    if form == "binary" and abs(amount) >= 1024 and amount.denominator == 1:
        return _format_binary(amount.numerator)

    exponent = _DECIMAL["n"]
    mantissa = _round_away_from_zero(amount / _NANO)
    while mantissa % 1000 == 0 and exponent < _DECIMAL["E"]:
        mantissa //= 1000
        exponent += 3
    if form == "exponent":
        return f"{mantissa}e{exponent}" if exponent else str(mantissa)
    return f"{mantissa}{_DECIMAL_SUFFIXES[exponent]}"


def _format_binary(amount: int) -> str:
    """Formats an amount with the largest binary suffix that loses nothing: 2048 → `2Ki`, 1536 → `1536`."""
    mantissa = amount
    exponent = 0
    while mantissa % 1024 == 0 and exponent < _BINARY["Ei"]:
        mantissa //= 1024
        exponent += 10
    return f"{mantissa}{_BINARY_SUFFIXES.get(exponent, '')}"


def _parse_amount_and_notation(text: str) -> tuple[Fraction, str]:
    """Returns the amount and its notation."""
    shape = _SHAPE.fullmatch(text)
    if shape is None:
        raise ValueError(FORMAT_WRONG)
    number = Fraction(shape[1])
    suffix = shape[2]
    if suffix in _DECIMAL:
        amount = number * Fraction(10) ** _DECIMAL[suffix]
        form = "decimal"
    elif suffix in _BINARY:
        amount = number * 2 ** _BINARY[suffix]
        form = "binary"
    elif exponent := _EXPONENT.fullmatch(suffix):
        amount = number * Fraction(10) ** int(exponent[1])
        form = "exponent"
    else:
        raise ValueError(SUFFIX_WRONG)
    return _round_away_from_zero(amount / _NANO) * _NANO, form


def _round_away_from_zero(amount: Fraction) -> int:
    return ceil(amount) if amount > 0 else floor(amount)
