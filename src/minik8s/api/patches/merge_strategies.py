"""Merge keys and patch strategies of the fields of built-in kinds, for strategic merge patches.

Read by `strategic_merge`. They come from the table of `field_facts`. Fields without a strategy are replaced.
"""

import sys
import types
import typing
from functools import cache, lru_cache

import msgspec

from minik8s.api.field_facts import facts_of_fields

_FIELD_CHARS_MAX = 256  # No model has a longer field, and such names would fill the cache.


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


def field_rule_and_model(model: type | None, field: str) -> tuple[FieldMergeRule, type | None]:
    """Returns the merge rule of a field, and the model of its value."""
    if model is None or len(field) > _FIELD_CHARS_MAX:
        return FieldMergeRule(), None
    return _known_rule_and_model(model, field)


@lru_cache(maxsize=4096)
def _known_rule_and_model(model: type, field: str) -> tuple[FieldMergeRule, type | None]:
    return field_merge_rule(model, field) or FieldMergeRule(), _field_model(model, field)


def _field_model(model: type, field: str) -> type | None:
    """Returns the model of a field's value: of the object, of the list's elements, or of the map's values."""
    owner = next((base for base in model.__mro__ if field in getattr(base, "__annotations__", ())), None)
    if owner is None:
        return None
    # Evaluating the annotations of all fields would take milliseconds.
    only_this_field = types.SimpleNamespace(__annotations__={field: owner.__annotations__[field]})
    hint = typing.get_type_hints(only_this_field, vars(sys.modules[owner.__module__]))[field]
    # Unwrap the hint down to a class: `list[Container] | None` gives Container, and `dict[str, Quantity]` Quantity.
    while hint is not None:
        if isinstance(hint, type) and typing.get_origin(hint) is None:
            return hint if hasattr(hint, "__struct_fields__") else None
        arguments = [argument for argument in typing.get_args(hint) if argument is not types.NoneType]
        hint = arguments[-1] if arguments else None
    return None
