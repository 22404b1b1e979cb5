"""Reads YAML files that are not manifests. Unlike in those, `y` and `n` are strings."""

from collections.abc import Iterator
from typing import Any

import yaml

from minik8s.kit.data.text_encoding import as_utf8


def parse_documents(text: bytes) -> Iterator[Any]:
    """Yields each document. Raises yaml.YAMLError and ValueError.

    libyaml accepts the white space that kubectl does. `yaml.safe_load` refuses a tab after a colon or a value.
    """
    loader = yaml.CSafeLoader(as_utf8(text))
    try:
        while loader.check_data():
            yield loader.get_data()
    finally:
        loader.dispose()


def parse_document(text: bytes) -> Any:
    """Returns the only document, or None for an empty text. Raises yaml.YAMLError and ValueError."""
    first, *others = [*parse_documents(text)] or [None]
    if others:
        raise yaml.YAMLError("expected a single document, but another one follows")
    return first
