"""Ranges of sizes and costs, with minimum and maximum up to 2⁶⁴ - 1, for cost estimates. Pure."""

import math
from typing import NamedTuple

UNBOUNDED = 2**64 - 1


class CostRange(NamedTuple):
    """The minimum and maximum of a size or cost."""

    least: int
    most: int

    def plus(self, other: "CostRange") -> "CostRange":
        """Adds two ranges."""
        return CostRange(_cap_at_unbounded(self.least + other.least), _cap_at_unbounded(self.most + other.most))

    def times(self, other: "CostRange") -> "CostRange":
        """Multiplies two ranges."""
        return CostRange(_cap_at_unbounded(self.least * other.least), _cap_at_unbounded(self.most * other.most))

    def scaled_by(self, factor: float) -> "CostRange":
        """Multiplies by a factor, and rounds up."""
        return CostRange(_scale_rounding_up(self.least, factor), _scale_rounding_up(self.most, factor))

    def union(self, other: "CostRange") -> "CostRange":
        """Returns the smallest range that includes both."""
        return CostRange(min(self.least, other.least), max(self.most, other.most))


def exact_range(size: int) -> CostRange:
    """Returns the range for a known size."""
    return CostRange(size, size)


ANY = CostRange(0, UNBOUNDED)
ONE = exact_range(1)


def _cap_at_unbounded(value: int) -> int:
    return min(value, UNBOUNDED)


def _scale_rounding_up(value: int, factor: float) -> int:
    product = float(value) * factor
    return UNBOUNDED if product >= 2.0**64 else math.ceil(product)
