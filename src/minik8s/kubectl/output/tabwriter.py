"""Aligns tab-separated text in columns, like Go's tabwriter: a column spans consecutive lines."""


def align_columns(text: str, *, width_min: int = 6, padding: int = 3, remembered: list[int] | None = None) -> str:
    """Returns `text` with aligned columns.

    `remembered` keeps the widths of the columns between calls, for tables that get more rows later.
    """
    # Escape sequences in objects must not control the user's terminal.
    lines = [line.split("\t") for line in text.replace("\x1b", "^[").split("\n")]
    shown: list[str] = []
    _align_block(lines, [], width_min, padding, remembered, shown)
    return "\n".join(shown)


def _align_block(
    lines: list[list[str]], widths: list[int], width_min: int, padding: int, kept: list[int] | None, shown: list[str]
) -> None:
    """Formats lines whose first len(widths) columns already have a width."""
    column, place = len(widths), 0
    while place < len(lines):
        if column >= len(lines[place]) - 1:
            shown.append(_pad_cells(lines[place], widths))
            place += 1
            continue
        end = place
        while end < len(lines) and column < len(lines[end]) - 1:
            end += 1
        width = max(width_min, *(len(line[column]) + padding for line in lines[place:end]))
        if kept is not None:
            kept.extend([0] * (column + 1 - len(kept)))
            width = kept[column] = max(width, kept[column])
        _align_block(lines[place:end], [*widths, width], width_min, padding, kept, shown)
        place = end


def _pad_cells(cells: list[str], widths: list[int]) -> str:
    return "".join(cell.ljust(width) for cell, width in zip(cells, widths, strict=False)) + cells[-1]
