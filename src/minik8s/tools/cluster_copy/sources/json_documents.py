"""Parses JSON documents that follow each other, and saves what it can of a damaged list. Pure."""

import json
import re
from collections.abc import Iterator
from typing import Any

from minik8s.tools.cluster_copy.sources.limits import SourceLimits
from minik8s.tools.cluster_copy.sources.parsed_documents import (
    CUT_OFF,
    DAMAGED_ITEMS_MAX,
    LineCounter,
    ParsedDocument,
    ParsedItem,
)

_SEPARATORS = re.compile(r"[\s,:]*")
_NEXT_DOCUMENT = re.compile(r"\n(?=[{\[])")
_LAST_TOKEN = re.compile(r"[\w\\.+-]*+\s*+\Z")  # a word or number at the end of the text, such as "tru" or `1.`
_WINDOW_MIN = 2**20
_NOT_JSON = "it is not valid JSON"
# `int` raises ValueError for NaN and Infinity, which JSON does not have.
_decode = json.JSONDecoder(strict=False, parse_constant=int).raw_decode


def parse_json_documents(text: str, limits: SourceLimits) -> Iterator[ParsedDocument]:
    """Yield the documents of a text. Raises CopyError if a list has too many items."""
    return _JsonParser(text, limits).documents()


class _TooLargeError(ValueError):
    """A value does not end within the limit for an object."""


class _JsonParser:
    """Walks through the outermost objects and arrays itself, and lets the library parse the values within them."""

    def __init__(self, text: str, limits: SourceLimits) -> None:
        self._text = text
        self._limits = limits
        self._lines = LineCounter(text)
        self._offset = 0
        self._damaged_count = 0
        self._window = ""
        self._window_offset = 0

    def documents(self) -> Iterator[ParsedDocument]:
        while first := self._peek():
            document = ParsedDocument()
            try:
                if first == "[":
                    document.list_fields = {}
                    self._parse_items(document)
                elif first == "{":
                    self._parse_object(document)
                else:
                    raise ValueError(_NOT_JSON)
            except (ValueError, RecursionError) as error:
                problem = CUT_OFF if _is_at_end_of_text(error) else _problem(error)
                document.items.append(ParsedItem(self._lines.line_at(self._offset), problem=problem))
                if not self._skip_to(_NEXT_DOCUMENT):
                    self._offset = len(self._text)
            yield document

    def _parse_object(self, document: ParsedDocument) -> None:
        line = self._lines.line_at(self._offset)
        self._offset += 1
        fields: dict[str, Any] = {}
        while self._peek() != "}":
            key = self._parse_value()
            if not isinstance(key, str):
                raise ValueError(_NOT_JSON)
            if key == "items" and self._peek() == "[":
                document.list_fields = fields
                self._parse_items(document)
            else:
                fields[key] = self._parse_value()
        self._offset += 1
        if document.list_fields is None:
            document.items.append(ParsedItem(line, fields))

    def _parse_items(self, document: ParsedDocument) -> None:
        self._offset += 1
        while self._peek() != "]":
            line = self._lines.line_at(self._offset)
            try:
                document.items.append(ParsedItem(line, self._parse_value()))
            except (ValueError, RecursionError) as error:
                # In indented JSON, the item ends with the next brace that is indented like its first one.
                indent = self._text[self._text.rfind("\n", 0, self._offset) + 1 : self._offset]
                if not indent.isspace() or not self._skip_to(re.compile(rf"\n{indent}\}}")):
                    raise
                document.items.append(ParsedItem(line, problem=_problem(error)))
            self._limits.check_objects(len(document.items))
        self._offset += 1

    def _parse_value(self) -> Any:
        """The library only sees a window of the text, as a parsed value takes many times the memory of its text."""
        self._peek()
        size = self._limits.object_bytes_max
        while True:
            is_last = self._window_offset + len(self._window) == len(self._text)
            try:
                value, end = _decode(self._window, self._offset - self._window_offset)
            except json.JSONDecodeError as error:
                if is_last or not _is_at_end_of_text(error):
                    raise
            else:
                if is_last or end < len(self._window):
                    self._offset = self._window_offset + end
                    return value
            if self._window and self._window_offset == self._offset:
                raise _TooLargeError
            self._window_offset = self._offset
            self._window = self._text[self._offset : self._offset + max(2 * size, _WINDOW_MIN)]  # with its indentation

    def _peek(self) -> str:
        """Move to the next token, and return its first character; "" at the end."""
        separators = _SEPARATORS.match(self._text, self._offset)
        assert separators is not None
        self._offset = separators.end()
        return self._text[self._offset : self._offset + 1]

    def _skip_to(self, pattern: re.Pattern[str]) -> bool:
        """Move past damaged text to the end of the next match. Returns whether parsing can continue."""
        self._damaged_count += 1
        match = pattern.search(self._text, self._offset) if self._damaged_count <= DAMAGED_ITEMS_MAX else None
        if match:
            self._offset = match.end()
        return match is not None


def _problem(error: Exception) -> str:
    return "it is larger than the limit for an object" if isinstance(error, _TooLargeError) else _NOT_JSON


def _is_at_end_of_text(error: Exception) -> bool:
    if not isinstance(error, json.JSONDecodeError):
        return False
    return error.msg.startswith("Unterminated string") or _LAST_TOKEN.match(error.doc, error.pos) is not None
