"""Formats rows as a text table."""

from collections.abc import Sequence


def format_table(rows: Sequence[tuple[str, ...]], gap: str = "  ") -> list[str]:
    """Returns a line for each row, with columns as wide as their widest cell. All rows must have the same length."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return [gap.join(map(str.ljust, row, widths)).rstrip() for row in rows]
