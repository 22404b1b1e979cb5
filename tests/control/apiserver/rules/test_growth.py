"""Rules take time in proportion to what they judge: nobody stops the API server with one long list.

Counted are lines of Python, among them one for each text that is compared with another.
"""

import contextlib
import sys
from functools import partial
from itertools import islice
from types import SimpleNamespace

import msgspec
import pytest
from lightkube.models.core_v1 import Pod

from minik8s.api.errors import StatusError
from minik8s.api.patches import strategic_merge
from minik8s.api.validation_causes import validate_until_cause_limit
from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.bodies.field_types import FieldType, fields_of_model
from minik8s.control.apiserver.resources import STORED
from minik8s.control.apiserver.rules.affinity import validate_topology_spread
from minik8s.control.apiserver.rules.devicenames import validate_binding_conditions
from minik8s.control.apiserver.rules.objectmeta import validate_metadata
from minik8s.control.apiserver.schemas.internal_version import schema_for_error_message
from minik8s.control.apiserver.writes.metadata import drop_repeated_owners
from minik8s.kit.data import json_tree
from tests.control.apiserver.growth import filled, places
from tests.control.apiserver.seeds import SEEDS

COUNT = 6
NOW = "2026-01-01T00:00:00Z"


class Text(str):
    """Text whose comparisons are counted."""

    __slots__ = ()
    __hash__ = str.__hash__

    def __eq__(self, other):
        return str.__eq__(self, other)


def _watched(node):
    if isinstance(node, dict):
        return {name: _watched(value) for name, value in node.items()}
    if isinstance(node, list):
        return [_watched(item) for item in node]
    return Text(node) if type(node) is str else node


def _lines(run, *arguments):
    count = 0

    def trace(frame, event, argument):
        nonlocal count
        count += 1
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        run(*arguments)
    finally:
        sys.settrace(before)
    return count


def _judge(resource, new, old):
    """What the rules of a kind say of a new object, of an update, and of a status."""
    rules = [
        lambda: drop_repeated_owners(new),
        lambda: validate_metadata(new["metadata"]),
        lambda: [*resource.validate(new), *resource.validate_create(new), *resource.validate_update(new, old)],
        lambda: list(islice(resource.warn(new, None), 50)),
        lambda: list(islice(resource.warn(new, old), 50)),
        lambda: resource.stamp_status(new, old, NOW),
        lambda: resource.validate_status and resource.validate_status(new, old),
    ]
    for rule in rules:
        with contextlib.suppress(LookupError, ValueError):  # Later rules count on earlier ones.
            rule()


def _cost(resource, paths, count):
    """What it takes to judge an object with `count` items in each of these lists and maps."""
    document = SEEDS[resource.kind]
    for path in paths:
        document = filled(document, resource.model, path, count)
    try:
        new, _ = decoding.check_document(document, resource)
        resource.default(new)
    except StatusError:
        return 0
    old = json_tree.deep_copy(new)
    for part in ("spec", "status"):  # What differs is looked at more closely.
        if isinstance(old.get(part), dict):
            old[part]["x"] = 1
    _judge(resource, new, old)  # It fills caches.
    return _lines(_judge, resource, _watched(new), _watched(old))


def _exceeds(count, cost_of):
    """Whether a cost grows faster than its count."""
    few, more, many = (cost_of(factor * count) for factor in (1, 2, 4))
    # Nothing for what grows in proportion; three times count² for what looks once at each pair.
    return many - 3 * more + 2 * few > count**2


def _is_slow(resource, paths, count):
    return _exceeds(count, partial(_cost, resource, paths))


def _objects(resource, seen):
    """The objects within a kind that have lists or maps, each where it is met first."""
    found = {}
    for path, _ in places(FieldType("object", resource.model), SEEDS[resource.kind]):
        if path[:2] != ("metadata", "managedFields"):
            found.setdefault(path[:-1], []).append(path)
    for above, paths in found.items():
        shape = FieldType("object", resource.model)
        for step in above:
            shape = fields_of_model(shape.model)[step].shape if shape.form == "object" else shape.item
        key = shape.model or (resource.kind, above)
        if key not in seen:
            seen.add(key)
            yield paths


def _cases():
    seen = set()
    for resource in STORED:
        yield from ((resource, paths) for paths in _objects(resource, seen))


@pytest.mark.long
def test_validation_time_is_linear_in_list_length(monkeypatch):
    monkeypatch.setattr(
        json_tree, "msgspec", SimpleNamespace(to_builtins=lambda node: msgspec.to_builtins(node, enc_hook=str))
    )
    # What is slow with few items alone has a limit to their number.
    slow = [
        (resource.kind, paths)
        for resource, paths in _cases()
        if _is_slow(resource, paths, COUNT) and _is_slow(resource, paths, 8 * COUNT)
    ]
    assert slow == []


def test_spread_constraints_take_time_in_proportion_to_their_number():
    def cost_of(count):
        constraints = [{"topologyKey": Text(f"a{number}"), "maxSkew": 1} for number in range(count)]
        return _lines(validate_topology_spread, constraints, "spec")

    cost_of(1)
    assert not _exceeds(10, cost_of)


def test_large_crd_schema_is_truncated_in_error_messages():
    shown = schema_for_error_message({"anyOf": [{"description": "a"}] * 5000})["AnyOf"]
    assert (len(shown), shown[0]["Description"], shown[-1]) == (5000, "a", None)


def test_validation_that_stops_early_reports_only_errors_of_the_full_validation():
    # `validate_until_cause_limit` relies on it: otherwise it could refuse a valid object.
    unreported = []
    for resource, paths in _cases():
        document = SEEDS[resource.kind]
        for path in paths:
            document = filled(document, resource.model, path, COUNT)
        with contextlib.suppress(StatusError):
            new, _ = decoding.check_document(document, resource)
            resource.default(new)
            for validate in (
                partial(validate_metadata, new["metadata"]),
                partial(resource.validate, new),
                partial(resource.validate_create, new),
                partial(resource.validate_update, new, json_tree.deep_copy(new)),
                partial(resource.validate_status or resource.validate_update, new, json_tree.deep_copy(new)),
            ):
                reported = validate()
                for chars_max in (0, 300, 3000):
                    created = validate_until_cause_limit(validate, chars_max=chars_max)
                    unreported += [(resource.kind, paths, cause) for cause in created if cause not in reported]
    assert unreported == []


def test_validation_stops_once_its_errors_reach_the_response_size_limit():
    def cost_of(count):
        finalizers = [f"-{number}" for number in range(count)]
        validate = partial(validate_metadata, {"finalizers": finalizers})
        return _lines(partial(validate_until_cause_limit, validate, chars_max=10_000))

    cost_of(1000)  # It fills caches.
    assert cost_of(2000) == cost_of(1000)


def _items(count, first=0):
    return [{"name": Text(f"a{number}")} for number in range(first, first + count)]


@pytest.mark.parametrize(
    ("live", "patch"),
    [
        (_items, _items),
        (_items, lambda count: _items(count, count)),
        (_items, lambda count: _items(count)[::-1]),
        (_items, lambda count: [{"$patch": "delete"} | item for item in _items(count)]),
    ],
)
def test_strategic_merge_patch_time_is_linear_in_list_length(live, patch):
    def cost_of(count):
        names = [[item["name"] for item in make(count)] for make in (live, patch)]
        pod, change = (
            {"metadata": {"finalizers": each}, "spec": {"containers": make(count)}}
            for each, make in zip(names, (live, patch), strict=True)
        )
        return _lines(strategic_merge.merge, pod, change, Pod)

    cost_of(1)
    assert not _exceeds(10, cost_of)


def test_device_binding_conditions_validation_time_is_linear_in_list_length():
    def cost_of(count):
        conditions, failures = ([Text(f"{name}{number}") for number in range(count)] for name in "ab")
        return _lines(validate_binding_conditions, conditions, failures, "spec")

    assert not _exceeds(10, cost_of)
