"""Finds the entry of managedFields that a write has made, by comparing two successive versions of an object. Pure.

A write also changes the entries of the managers that lose fields by it. A write that only removes fields may leave no
trace of its own manager. Then there is no result, because a wrong name is worse than none.
"""

from collections.abc import Sequence

from minik8s.api.documents import Document

_PLACEHOLDERS = ("ancient-changes", "before-first-apply")
"""The API server makes up these managers for the fields of earlier writes."""


def find_writer_entry(*, before: Sequence[Document], after: Sequence[Document]) -> Document | None:
    """Return the only entry of `after` that shows a write; None if there is none, or if there are several."""
    old_entries = {_identity(entry): entry for entry in before}
    written = [entry for entry in after if _shows_write(entry, old=old_entries.get(_identity(entry)))]
    return written[0] if len(written) == 1 else None


def _identity(entry: Document) -> tuple[str, ...]:
    return tuple(entry.get(name) or "" for name in ("manager", "operation", "apiVersion", "subresource"))


def _shows_write(entry: Document, *, old: Document | None) -> bool:
    if entry.get("manager") in _PLACEHOLDERS:
        return False
    if old is None:
        return True
    time = entry.get("time") or ""
    old_time = old.get("time") or ""
    if time != old_time:
        return time > old_time
    # Times have whole seconds, and the entries of the subresource `scale` have none.
    return _has_new_field(entry.get("fieldsV1") or {}, old=old.get("fieldsV1") or {})


def _has_new_field(fields: Document, *, old: Document) -> bool:
    if fields == old:
        return False
    return any(name not in old or _has_new_field(children, old=old[name]) for name, children in fields.items())
