"""What the parsers of YAML and JSON return for the text of a dump. Pure."""

from dataclasses import dataclass, field
from typing import Any, NamedTuple

from minik8s.api.documents import Document

CUT_OFF = "the file is cut off here"
# After so many damaged items, the rest of a file is given up.
DAMAGED_ITEMS_MAX = 100


class ParsedItem(NamedTuple):
    """An item of a list or a whole document, or the reason why it could not be parsed."""

    line: int
    value: Any = None
    problem: str = ""


@dataclass
class ParsedDocument:
    """A list of objects, or a single object. The items are parsed one by one, so that a damaged one costs no other."""

    items: list[ParsedItem] = field(default_factory=list)
    list_fields: Document | None = None  # the fields of a list other than `items`; None for a single object
    may_be_cut_off: bool = False  # YAML has no closing bracket, so a part of an object can look like a whole one.


class LineCounter:
    """Finds the line numbers of ascending offsets in a text, in linear time."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._offset = 0
        self._line = 1

    def line_at(self, offset: int) -> int:
        """Return the number of the line that contains an offset."""
        if offset < self._offset:
            return self._line - self._text.count("\n", offset, self._offset)
        self._line += self._text.count("\n", self._offset, offset)
        self._offset = offset
        return self._line
