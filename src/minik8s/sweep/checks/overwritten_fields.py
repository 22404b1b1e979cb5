"""Finds what others have written to the objects of the programs, and the programs have removed. Pure."""

import json
import re
from collections.abc import Iterator, Sequence

from minik8s.sweep.observation.comparable_objects import Document, NamePatterns, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.specs.field_values import MARK
from minik8s.sweep.specs.schema_changes import (
    value_at,
)

FOREIGN_KEY = f"example.com/{MARK}"
POD_ANNOTATIONS = ("spec", "template", "metadata", "annotations")
RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"
_ANNOTATIONS_FIELD = re.compile(r'"\w*[aA]nnotations": \{')


def lost_metadata(
    written: Sequence[Document], current: Sequence[Document], schema: Document, names: NamePatterns
) -> Iterator[Difference]:
    """Yield the finalizers and annotations of the other controller that are gone. Pure.

    If the `schema` lets users set annotations, a program may replace them all in order to remove the earlier ones.
    """
    has_annotations = _ANNOTATIONS_FIELD.search(json.dumps(schema))
    for field in ("finalizers", "annotations"):
        path, text = f"metadata.{field}", f"the other controller's {field.removesuffix('s')}"
        kind = DifferenceKind.REVERTED if has_annotations and field == "annotations" else DifferenceKind.OVERWRITTEN
        for _, each in _same_objects(written, current):
            if FOREIGN_KEY not in (each["metadata"].get(field) or ()):
                yield Difference(kind, 0, object_id(each, names), path, actual=text)


def undone_restarts(
    written: Sequence[Document], current: Sequence[Document], names: NamePatterns
) -> Iterator[Difference]:
    """Yield the workloads whose template has lost an earlier annotation, or else that of the restart. Pure.

    The latter is only a remark, because many programs deliberately revert every edit of a template.
    """
    for old, new in _same_objects(written, current):
        kept, target, path = value_at(new, POD_ANNOTATIONS) or {}, object_id(new, names), ".".join(POD_ANNOTATIONS)
        if lost := [each for each in value_at(old, POD_ANNOTATIONS) or () if each not in kept]:
            yield Difference(DifferenceKind.OVERWRITTEN, 0, target, path, actual=f"the annotation {lost[0]}")
        elif RESTARTED_AT not in kept:
            text = f"the annotation {RESTARTED_AT}, so that the restart is undone"
            yield Difference(DifferenceKind.REVERTED, 0, target, path, actual=text)


def _same_objects(before: Sequence[Document], after: Sequence[Document]) -> list[tuple[Document, Document]]:
    """Pair the versions of objects. An object that a program has deleted and created again is another one."""
    later = {each["metadata"]["uid"]: each for each in after}
    return [(each, later[uid]) for each in before if (uid := each["metadata"]["uid"]) in later]
