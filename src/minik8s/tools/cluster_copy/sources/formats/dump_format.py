"""What the reader of dumps needs to know about a format: how to recognize it, and what each of its files holds."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

from minik8s.tools.cluster_copy.sources.copied_kinds import CopiedResource

ALL_NAMESPACES = "*"


@dataclass(frozen=True)
class FileRole:
    """What a file of a dump holds, as far as its path tells."""

    # `possibly objects` is read only if it begins like objects. `errors` tells why the resource could not be listed.
    content: Literal["objects", "possibly objects", "version", "errors"] = "objects"
    resource: CopiedResource | None = None  # for objects that do not name their kind
    # The file has all objects of its kinds in this namespace, or in all. None if it only has some.
    complete_in: str | None = None


@dataclass(frozen=True)
class DumpFormat:
    """The layout of the dumps that one tool writes."""

    name: str
    noun: str  # continues `the …`, before the name of the file
    role_of: Callable[[str], FileRole | None]  # by the path of a file; None for a file that is not read
    path_pattern: re.Pattern[str] | None = None  # A dump has this format if one of its paths contains a match.
    text_pattern: re.Pattern[str] | None = None  # A single file has this format if its text contains a match.
    # A sentence about the namespaces that the tool leaves out by default. `{count}` is the number that the dump has.
    namespaces_note: str = ""
