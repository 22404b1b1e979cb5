"""Merge keys and patch strategies of the fields of built-in kinds, for strategic merge patches.

Read by `strategic_merge`. They come from the table of `field_facts`. Fields without a strategy are replaced.
"""

from functools import cache

import msgspec

from minik8s.api.field_facts import facts_of_fields


class FieldMergeRule(msgspec.Struct, frozen=True):
    """How a strategic merge patch changes one field. `key` is empty for lists of scalars, which merge as sets."""

    merge: bool = False
    retain_keys: bool = False
    key: str = ""
    replace: bool = False  # for objects: replace the object instead of merging it


def field_merge_rule(model: type, field: str) -> FieldMergeRule | None:
    """Returns the merge rule of a field; None if a patch replaces the field."""
    return _rules_of_model(model).get(field)


@cache
def _rules_of_model(model: type) -> dict[str, FieldMergeRule]:
    return {
        name: FieldMergeRule(
            merge="merge" in facts.patch_strategy,
            retain_keys="retainKeys" in facts.patch_strategy,
            key=facts.merge_key,
            replace="replace" in facts.patch_strategy,
        )
        for name, facts in facts_of_fields(model).items()
        if facts.patch_strategy
    }
