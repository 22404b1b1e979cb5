"""Describes kinds without their own describer, such as custom resources, for `kubectl describe`: all fields as text."""

import re
from typing import Any

from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.describers.description_writer import DescriptionWriter

Document = dict[str, Any]
_ACRONYMS = {"API", "URL", "UID", "OSB", "GUID"}
_SHOWN_IN_HEADER = {f".metadata.{key}" for key in ("managedFields", "name", "namespace", "labels", "annotations")}


def anything(kubectl: CommandContext, page: DescriptionWriter, document: Document) -> None:
    page.heading(document)
    _fields(page, document, "", 0)


def _fields(page: DescriptionWriter, content: Document, place: str, level: int) -> None:
    for key in sorted(content):
        value, path = content[key], f"{place}.{key}"
        if path in _SHOWN_IN_HEADER:
            continue
        if isinstance(value, dict):
            page.line(f"{title(key)}:", level)
            _fields(page, value, path, level + 1)
        elif isinstance(value, list):
            page.line(f"{title(key)}:", level)
            for each in value:
                if isinstance(each, dict):
                    _fields(page, each, path, level + 1)
                else:
                    page.line(_text(each), level + 1)
        else:
            page.line(f"{title(key)}:\t{_text(value)}", level)


def title(name: str) -> str:
    """Formats a field name as a title: `apiVersion` → `API Version`. Names with non-letters are unchanged."""
    if not re.fullmatch(r"[^\W\d_-]+(-[^\W\d_-]+)*", name):
        return name
    parts = re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|-", name)
    return " ".join(part.upper() if part.upper() in _ACRONYMS else part[:1].upper() + part[1:] for part in parts)


def _text(value: Any) -> str:
    return "<nil>" if value is None else str(value).lower() if isinstance(value, bool) else str(value)
