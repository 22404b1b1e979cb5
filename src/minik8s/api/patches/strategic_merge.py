"""Applies strategic merge patches: lists merge by key or as sets, and patches can contain directives. Pure.

Used by PATCH requests. `merge_strategies` has the merge key of each list; the types of the model lead to them.
Semantics and the order of elements are those of k8s.io/apimachinery/pkg/util/strategicpatch:

    {"spec": {"containers": [{"name": "web", "image": "x"}]}}     merges into the container named web
    "$patch": delete | replace                                    in a map, or in an element of a list
    "$deleteFromPrimitiveList/finalizers": ["a"]                  removes from a set
    "$setElementOrder/containers": [{"name": "web"}, …]           the order the client knows
    "$retainKeys": ["type", "rollingUpdate"]                      drops the live keys that are not listed

Only what both sides have is merged. A list that the object lacks is taken as it is, also if a merge key repeats in it.
Unlike upstream, a patch is refused if it changes the lists within one element more than 16 times.
"""

from typing import Any

from minik8s.api.documents import Document
from minik8s.api.encoding.go_format import format_go_value, go_type_name
from minik8s.api.patches.merge_strategies import field_rule_and_model
from minik8s.api.patches.merged_lists import (
    DELETE_FROM,
    DIRECTIVE,
    ELEMENT_ORDER,
    RETAIN_KEYS,
    PatchError,
    arrange,
    check_element_order,
    element_identity,
    has_directive,
    merge_elements,
)
from minik8s.kit.data.json_tree import deep_copy, to_hashable

__all__ = ["FieldNotRetained", "MalformedDirective", "PatchError", "merge"]

_SCALARS = frozenset({str, int, float, bool})


class MalformedDirective(PatchError):
    """A patch that contains a malformed directive."""


class FieldNotRetained(MalformedDirective):
    """A patch that sets a field which its own $retainKeys would remove."""


def merge(original: Document, patch: Document, model: type | None) -> Document:
    """Applies the patch to `original`, which has the type `model` and is changed in place. Raises PatchError.

    The result shares nothing with the patch, which can be applied again after a conflict.
    """
    if DIRECTIVE in patch:
        return _replacement(patch)
    if RETAIN_KEYS in patch:
        _retain_keys(original, patch)
    deletions = {}
    for name, value in patch.items():
        if type(value) in _SCALARS and name[:1] != "$":  # Most fields: no rule applies to them.
            original[name] = value
        elif name.startswith(DELETE_FROM):
            deletions[name.removeprefix(DELETE_FROM)] = value
        elif name.startswith(ELEMENT_ORDER):
            _merge_ordered_field(original, patch, name.removeprefix(ELEMENT_ORDER), model)
        elif name != RETAIN_KEYS and ELEMENT_ORDER + name not in patch:
            _merge_field(original, name, value, model)
    for name, values in deletions.items():
        _delete_from_set(original, name, values)
    return original


def _replacement(patch: Document) -> Document:
    """Returns what an object with `$patch` leaves in place of the live one."""
    if patch[DIRECTIVE] == "delete":
        return {}
    if patch[DIRECTIVE] == "replace":
        return {name: deep_copy(value) for name, value in patch.items() if name != DIRECTIVE}
    raise _unknown_directive(patch)


def _merge_field(original: Document, name: str, value: Any, model: type | None) -> None:
    live = original.get(name)
    if isinstance(live, dict) and isinstance(value, dict):
        rule, inner = field_rule_and_model(model, name)
        original[name] = deep_copy(value) if rule.replace else merge(live, value, inner)
    elif isinstance(live, list) and isinstance(value, list):
        rule, inner = field_rule_and_model(model, name)
        original[name] = _merge_list(live, value, rule.key, inner) if rule.merge else deep_copy(value)
    elif value is None or has_directive(value):
        original.pop(name, None)
    else:
        original[name] = _new_value(value)


def _merge_ordered_field(original: Document, patch: Document, name: str, model: type | None) -> None:
    """Merges a list for which the patch has `$setElementOrder`."""
    order = _require_list(patch[ELEMENT_ORDER + name])
    live = _require_list(original.get(name, []))
    changes = _require_list(patch.get(name, []))
    rule, inner = field_rule_and_model(model, name)
    check_element_order(changes, order, rule.key)
    if name not in original and name not in patch:
        return
    if not live and not changes:
        raise PatchError("no elements in any of the given slices")
    if name not in patch:
        original[name] = arrange(live, rule.key, patch_order=order, live_order=live)
    elif name in original and rule.merge:
        original[name] = _merge_list(live, changes, rule.key, inner, order)
    else:
        original[name] = arrange(_new_value(changes), rule.key, patch_order=order, live_order=live)


def _merge_list(
    live: list[Any], patch: list[Any], key: str, model: type | None, order: list[Any] | None = None
) -> list[Any]:
    """Merges a list by `key`, or as a set if `key` is empty."""
    if not key:
        union = {to_hashable(value): value for value in live + patch}
        return arrange(list(union.values()), key, patch_order=order or patch, live_order=live)

    changes = [element for element in patch if not has_directive(element)]
    directives = [element for element in patch if has_directive(element)]
    kept = _without_deleted(live, directives, key)
    if any(element[DIRECTIVE] == "replace" for element in directives):
        return arrange(deep_copy(changes), key, patch_order=order or changes, live_order=[])

    merged = merge_elements(kept, changes, key, lambda element, change: merge(element, change, model))
    if order:
        # As upstream: for each deleted element, a new one counts as if it had been at the end of the live list.
        return arrange(merged, key, patch_order=order, live_order=merged[: len(live)])
    return arrange(merged, key, patch_order=changes, live_order=kept)


def _without_deleted(live: list[Document], directives: list[Document], key: str) -> list[Document]:
    """A deletion removes all elements with its merge key."""
    deleted = set()
    for element in directives:
        if element[DIRECTIVE] == "delete":
            deleted.add(element_identity(element, key))
        elif element[DIRECTIVE] == "merge":
            raise PatchError("merging lists cannot yet be specified in the patch")
        elif element[DIRECTIVE] != "replace":
            raise _unknown_directive(element)
    if not deleted:
        return live
    return [element for element in live if element_identity(element, key) not in deleted]


def _delete_from_set(original: Document, name: str, values: Any) -> None:
    """As upstream, null deletes the whole set, and other values that are no lists do nothing."""
    if values is None:
        original.pop(name, None)
    elif isinstance(values, list) and isinstance(original.get(name), list):
        deleted = set(map(to_hashable, values))
        original[name] = [value for value in original[name] if to_hashable(value) not in deleted]


def _retain_keys(original: Document, patch: Document) -> None:
    message = "invalid patch format of retainKeys"
    if not isinstance(patch[RETAIN_KEYS], list):
        raise MalformedDirective(message)
    retained = {name for name in patch[RETAIN_KEYS] if isinstance(name, str)}
    for name in patch.keys() - retained:
        if patch[name] is not None and not name.startswith((RETAIN_KEYS, DELETE_FROM, ELEMENT_ORDER)):
            raise FieldNotRetained(message)
    for name in original.keys() - retained:
        del original[name]


def _new_value(value: Any) -> Any:
    """Returns the value for a field that the object lacks: without nulls, and without objects that have `$patch`.

    As upstream, other directives stay, and are then unknown fields.
    """
    if isinstance(value, dict):
        return {name: _new_value(item) for name, item in value.items() if item is not None and not has_directive(item)}
    if isinstance(value, list):
        return [_new_value(item) for item in value if not has_directive(item)]
    return value


def _require_list(value: Any) -> list[Any]:
    if not isinstance(value, list):
        received = "%!s(<nil>)" if value is None else go_type_name(deep_copy(value))
        raise PatchError(f"expected a []interface {{}}, but received a {received}")
    return value


def _unknown_directive(patch: Document) -> PatchError:
    return PatchError(f"unknown patch type: {patch[DIRECTIVE]} in map: {format_go_value(patch)}")
