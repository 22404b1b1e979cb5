"""Parses the names by which CRI clients refer to images: a reference, an ID, or the first digits of an ID."""

import re

from minik8s.api.syntax import image_names
from minik8s.api.syntax.image_names import ImageReference
from minik8s.node.runtime.errors import invalid_argument

_ID = re.compile(r"(?:sha256:)?([a-f0-9]{64})")
_ID_PREFIX = re.compile(r"(?:sha256:)?([a-f0-9]{1,64})")


def parse_reference(text: str) -> ImageReference:
    """Returns the complete reference. Raises CriCallError with the messages of containerd."""
    if not text:
        raise invalid_argument("image name is empty")
    try:
        reference = image_names.parse(text)
        if reference.digest and not reference.digest.startswith("sha256:"):
            raise ValueError("unsupported digest algorithm")
    except ValueError as error:
        raise invalid_argument(f'failed to parse image reference "{text[:200]}": {error}') from error
    return reference


def parse_id(text: str) -> str:
    """Returns `sha256:…` if `text` is an image ID, with or without the algorithm; otherwise ""."""
    match = _ID.fullmatch(text)
    return f"sha256:{match[1]}" if match else ""


def parse_id_prefix(text: str) -> str:
    """Returns `sha256:…` if `text` is an image ID or the start of one, as crictl shows them; otherwise ""."""
    match = _ID_PREFIX.fullmatch(text)
    return f"sha256:{match[1]}" if match else ""
