"""Turns the bytes of a dump's file into documents, whatever the encoding, and without logs and messages. Pure."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from minik8s.kit.data.text_encoding import as_utf8, first_non_utf8_line
from minik8s.tools.cluster_copy.sources.contents import SourceKind
from minik8s.tools.cluster_copy.sources.copied_kinds import RESOURCES_BY_PLURAL
from minik8s.tools.cluster_copy.sources.json_documents import parse_json_documents
from minik8s.tools.cluster_copy.sources.limits import SourceLimits
from minik8s.tools.cluster_copy.sources.parsed_documents import ParsedDocument
from minik8s.tools.cluster_copy.sources.yaml_documents import parse_yaml_documents

_LOG_START = re.compile(rb"\n==== START (logs for container \S+ of pod \S+ ====)")
# The lines that `2>&1`, or a copy from a terminal or a ticket, adds to the output of kubectl.
_MESSAGE = re.compile(
    r"\n((?:Warning: |Error from server|error: |No resources found|[EWI]\d{4} \d|\$ |PS \S+> |```|//|#).*)"
)
_COLOR_CODE = re.compile(r"\x1b\[[\d;]*m")
_TRAILING_FILLERS = "\0\x1a"  # NUL, and the end-of-file mark of DOS
_FORBIDDEN = re.compile(r'cannot list resource "(\w+)"')
_JSON_START = re.compile(r'\s*(?:\{\s*(?:["}]|$)|\[\s*[{\]])')  # {" or [{, also empty ones


class DumpText(NamedTuple):
    """The YAML or JSON of a file. What was removed leaves empty lines, so that line numbers stay right."""

    text: str
    forbidden_kinds: list[SourceKind]  # according to error messages of kubectl in the file
    first_non_utf8_line: int  # 0 if the encoding is known
    ends_within_log: bool

    def documents(self, limits: SourceLimits) -> Iterator[ParsedDocument]:
        """Yield the documents of the text. Raises CopyError if they exceed a limit."""
        parse = parse_json_documents if _JSON_START.match(self.text) else parse_yaml_documents
        return parse(self.text, limits)


def decode_dump_text(data: bytes) -> DumpText:
    """Return the text of a file."""
    data, ends_within_log = _remove_logs(as_utf8(data))
    # Files that were joined have a byte-order mark each.
    text = data.decode(errors="replace").replace("\n\ufeff", "\n").rstrip(_TRAILING_FILLERS)
    text = "\n" + text  # `_MESSAGE` only matches after a line break. This one is cut off again below.
    text = _COLOR_CODE.sub("", text)
    plurals = _FORBIDDEN.findall("\n".join(_MESSAGE.findall(text)))
    forbidden = [RESOURCES_BY_PLURAL[plural].kind for plural in plurals if plural in RESOURCES_BY_PLURAL]
    return DumpText(_MESSAGE.sub("\n", text)[1:], forbidden, first_non_utf8_line(data), ends_within_log)


def _remove_logs(data: bytes) -> tuple[bytes, bool]:
    """Return the text without the logs that `kubectl cluster-info dump` prints, and whether it ends within one."""
    pieces = []
    offset = 0
    while start := _LOG_START.search(data, offset):
        pieces.append(data[offset : start.start()])
        end_marker = b"==== END " + start[1]
        end = data.find(end_marker, start.end())
        if end < 0:
            return b"".join([*pieces, b"\n"]), True
        offset = end + len(end_marker)
        pieces.append(b"\n" * data.count(b"\n", start.start(), offset))
    return b"".join([*pieces, data[offset:]]), False
