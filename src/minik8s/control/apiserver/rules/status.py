"""Status hooks that several kinds share: accept any status, and set missing counts to 0."""

from collections.abc import Callable

from minik8s.api.documents import Document
from minik8s.api.errors import Cause


def accept_any_status(new: Document, old: Document) -> list[Cause]:
    """Returns no errors, for kinds whose status is not validated."""
    return []


def make_count_defaulting_hook(*names: str) -> Callable[[Document, Document], None]:
    """Returns a hook that sets missing counts in a status to 0."""

    def complete(new: Document, old: Document) -> None:
        status = new.setdefault("status", {})
        for name in names:
            status.setdefault(name, 0)

    return complete
