"""Describes kinds without their own describer, such as custom resources, for `kubectl describe`: all fields as text."""

import re
from typing import Any

from minik8s.api.documents import Document
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.describers.description_writer import DescriptionWriter

_ACRONYMS = {"API", "URL", "UID", "OSB", "GUID"}
_SHOWN_IN_HEADER = {f".metadata.{key}" for key in ("managedFields", "name", "namespace", "labels", "annotations")}


def describe_any_kind(kubectl: CommandContext, page: DescriptionWriter, document: Document) -> None:
    page.write_heading(document)
    _write_fields(page, document, "", 0)


def _write_fields(page: DescriptionWriter, content: Document, place: str, level: int) -> None:
    for key in sorted(content):
        value, path = content[key], f"{place}.{key}"
        if path in _SHOWN_IN_HEADER:
            continue
        if isinstance(value, dict):
            page.write_line(f"{field_title(key)}:", level)
            _write_fields(page, value, path, level + 1)
        elif isinstance(value, list):
            page.write_line(f"{field_title(key)}:", level)
            for each in value:
                if isinstance(each, dict):
                    _write_fields(page, each, path, level + 1)
                else:
                    page.write_line(_format_value(each), level + 1)
        else:
            page.write_line(f"{field_title(key)}:\t{_format_value(value)}", level)


def field_title(name: str) -> str:
    """Formats a field name as a title: `apiVersion` → `API Version`. Names with non-letters are unchanged."""
    if not re.fullmatch(r"[^\W\d_-]+(-[^\W\d_-]+)*", name):
        return name
    parts = re.findall(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|-", name)
    return " ".join(part.upper() if part.upper() in _ACRONYMS else part[:1].upper() + part[1:] for part in parts)


def _format_value(value: Any) -> str:
    return "<nil>" if value is None else str(value).lower() if isinstance(value, bool) else str(value)
