"""Validation of relative file paths, such as subPath: they must not be absolute or contain `..`."""

from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid


def has_dot_dot_segment(text: str) -> bool:
    """Whether a path contains `..`."""
    return ".." in text.split("/")


def validate_no_dot_dot_segment(text: str, path: str) -> list[Cause]:
    """Returns an error for a path that contains `..`."""
    return [invalid(path, text, "must not contain '..'")] if has_dot_dot_segment(text) else []


def validate_descending_path(text: str, path: str) -> list[Cause]:
    """Returns errors for a path that is absolute or contains `..`."""
    causes = [invalid(path, text, "must be a relative path")] if text.startswith("/") else []
    return causes + validate_no_dot_dot_segment(text, path)


def validate_volume_file_path(text: str, path: str) -> list[Cause]:
    """Returns errors for the path of a file in a volume. Names must not begin with `..`, which atomic updates use."""
    causes = validate_descending_path(text, path)
    if text.startswith("..") and not text.startswith("../"):
        causes.append(invalid(path, text, "must not start with '..'"))
    return causes
