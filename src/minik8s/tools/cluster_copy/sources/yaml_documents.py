"""Parses YAML documents that follow each other, and saves what it can of a damaged list. Pure.

The text is divided by its indentation, as kubectl writes it, and libyaml parses each item on its own. Text in any other
style is parsed as a whole.
"""

import itertools
import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from minik8s.api.encoding.yaml_body import decode_yaml
from minik8s.tools.cluster_copy.errors import CopyError
from minik8s.tools.cluster_copy.sources.limits import SourceLimits
from minik8s.tools.cluster_copy.sources.object_collection import HIDDEN
from minik8s.tools.cluster_copy.sources.parsed_documents import CUT_OFF, LineCounter, ParsedDocument, ParsedItem

# The patterns begin with a line feed and not with `^`, which makes the search many times faster.
_SEPARATOR_OR_KEY = re.compile(r"\n(?:(?:---|\.\.\.)(?=\s)|(\w+):(?=\s))")  # `---`, `...`, or an outermost `key:`
_COMMENTS = r"(?:[ \t]*(?:#.*)?\n)*+"
_ITEMS = re.compile(rf"\nitems:(?={_COMMENTS}( *)-\s)")  # `items:`, and the indentation of the first dash below it
_SEQUENCE = re.compile(rf"{_COMMENTS}-\s")
_KEY = re.compile(r"\n\w+:\s")
_LIST_END = re.compile(r"\nkind: \w*List(?:\nmetadata:.*(?:\n  .*)*+)?\Z")  # `kind: PodList`, maybe with metadata
_HIDDEN_AS_WORD = "__HIDDEN__"
_UNKNOWN_ANCHOR = "it is not valid YAML: an alias has no anchor"


def parse_yaml_documents(text: str, limits: SourceLimits) -> Iterator[ParsedDocument]:
    """Yield the documents of a text. Raises CopyError if a list has too many items, or aliases expand too much."""
    text = f"\n{text}"
    lines = LineCounter(text)
    # Reading stops at the first document that is too many.
    ranges = list(itertools.islice(_document_ranges(text), limits.objects_max + 2))
    limits.check_objects(len(ranges) - 1)  # The text before the first `---` is usually empty.
    for start, end in ranges:
        document = _parse_document(text[start:end], lines.line_at(start) - 1, limits)
        # A list that ends with its kind or metadata has all its items.
        document.may_be_cut_off = end == len(text) and not text.endswith("\n") and not _LIST_END.search(text, start)
        if document.items or document.list_fields is not None:
            yield document


def _document_ranges(text: str) -> Iterator[tuple[int, int]]:
    """A document ends at `---`, or where a key repeats, as it does after `kubectl get -o yaml >> FILE`."""
    start = 0
    keys: set[str] = set()
    for match in _SEPARATOR_OR_KEY.finditer(text):
        key = match[1]
        if key is None or key in keys:
            yield start, match.start() + 1
            start = match.start() if key else match.end()
            keys = set()
        if key:
            keys.add(key)
    yield start, len(text)


class _ListLayout(NamedTuple):
    """Where the items of a list are in the text of a document, and its other fields."""

    start: int
    end: int
    indent: str  # of the items' dashes
    fields: dict[str, Any]
    is_cut_off: bool = False


def _find_list(text: str, line: int) -> _ListLayout | None:
    """Return the layout of a document that has `items:`, or is a sequence itself; None for any other."""
    if match := _ITEMS.search(text):
        next_key = _KEY.search(text, match.end())
        end = next_key.start() if next_key else len(text)
        other_fields = _parse(text[: match.start()] + text[end:], line).value
        fields = other_fields if isinstance(other_fields, dict) else {}
        # kubectl writes the kind of a list after its items.
        is_cut_off = next_key is None and "kind" not in fields
        return _ListLayout(match.end(), end, indent=match[1], fields=fields, is_cut_off=is_cut_off)
    if _SEQUENCE.match(text):
        return _ListLayout(0, len(text), indent="", fields={})
    return None


def _parse_document(text: str, line: int, limits: SourceLimits) -> ParsedDocument:
    """Parse a document that begins in a line of its file. The items of a list are parsed one by one."""
    layout = _find_list(text, line)
    if layout is None:
        return _parse_whole_document(text, line)
    start, end, indent, fields, is_cut_off = layout

    item_starts = re.compile(rf"\n{indent}-(?=\s)").finditer(text, start, end)
    starts = [dash.start() + 1 for dash in itertools.islice(item_starts, limits.objects_max + 1)]
    limits.check_objects(len(starts))
    lines = LineCounter(text)
    items = []
    for item_start, item_end in itertools.pairwise([*starts, min(end + 1, len(text))]):
        item = _parse(text[item_start:item_end], line + lines.line_at(item_start) - 1)
        if item.problem == _UNKNOWN_ANCHOR and "&" in text[:item_start]:
            return _parse_whole_document(text, line)  # Items share values, as some libraries write them.
        # With its dash, the text of an item is a list of one.
        items.append(item._replace(value=item.value[0]) if isinstance(item.value, list) else item)
    if is_cut_off and items:
        items[-1] = ParsedItem(items[-1].line, problem=CUT_OFF)
    return ParsedDocument(items, fields)


def _parse_whole_document(text: str, line: int) -> ParsedDocument:
    first_line = line + text.count("\n", 0, len(text) - len(text.lstrip()))
    document = _parse(text, line)._replace(line=first_line)
    value = document.value
    if isinstance(value, list):
        value = {"items": value}
    if isinstance(value, dict) and isinstance(value.get("items"), list):
        return ParsedDocument([ParsedItem(first_line, item) for item in value.pop("items")], value)
    return ParsedDocument([document] if value is not None or document.problem else [])


def _parse(text: str, line: int) -> ParsedItem:
    """Parse a piece of text that begins in a line of its file."""
    try:
        if HIDDEN not in text:
            return ParsedItem(line, decode_yaml(text.encode()))
        # Without quotes, the asterisks of a hidden value would begin an alias.
        value = decode_yaml(text.replace(HIDDEN, _HIDDEN_AS_WORD).encode())
        return ParsedItem(line, json.loads(json.dumps(value).replace(_HIDDEN_AS_WORD, HIDDEN)))
    except ValueError as error:
        message = str(error)
    if "excessive aliasing" in message:
        raise CopyError("its YAML aliases expand to more values than the file has bytes")
    if "unknown anchor" in message:  # That message quotes the alias, which could be the value of a Secret.
        return ParsedItem(line, problem=_UNKNOWN_ANCHOR)
    problem = re.sub(r"^yaml: (line \d+: )?", "", message)
    return ParsedItem(line, problem=f"it is not valid YAML: {problem}")
