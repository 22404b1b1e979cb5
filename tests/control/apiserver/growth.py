"""Documents of every kind whose lists and maps are as long as asked for, one at a time."""

from collections.abc import Iterator
from typing import Any

from minik8s.control.apiserver.bodies.field_types import FieldType, fields_of_model
from minik8s.kit.data.json_tree import deep_copy

DEPTH_MAX = 12
# By what items of a list differ, in the order in which it is looked for.
KEYS = ("name", "key", "containerPort", "port", "ip", "mountPath", "devicePath", "uid", "type", "topologyKey", "host")
_SCALARS = {
    "bool": lambda n: True,
    "bytes": lambda n: "YQ==",
    "microtime": lambda n: "2026-01-01T00:00:00.000000Z",
    "number": lambda n: n + 1,
    "quantity": lambda n: "1",
    "time": lambda n: "2026-01-01T00:00:00Z",
}

Path = tuple[str | int, ...]


def sample(shape: FieldType, number: int, above: tuple[type, ...] = ()) -> Any:
    """The `number`th small value of a shape."""
    if shape.form == "list":
        return [sample(shape.item, number, above)]
    if shape.form == "map":
        return {f"a{number}": sample(shape.item, number, above)}
    if shape.model:
        if shape.model in above:
            return {}
        fields = fields_of_model(shape.model).values()
        above = (*above, shape.model)
        return {each.name: sample(each.shape, number, above) for each in fields if each.required or each.name in KEYS}
    if shape.form in ("int32", "int64", "int-or-string"):
        return number % 30000 + 1
    return _SCALARS.get(shape.form, lambda n: f"a{n}")(number)


def places(
    shape: FieldType, node: Any, path: Path = (), above: tuple[type, ...] = ()
) -> Iterator[tuple[Path, FieldType]]:
    """Where a document has lists and maps, or could have: each with its shape."""
    if shape.form in ("list", "map"):
        yield path, shape
        if node:
            step = 0 if shape.form == "list" else next(iter(node))
            yield from places(shape.item, node[step], (*path, step), above)
        elif shape.item.model:
            step = 0 if shape.form == "list" else "a0"
            yield from places(shape.item, None, (*path, step), above)
    elif shape.form == "object" and shape.model not in above and len(path) < DEPTH_MAX:
        for field in fields_of_model(shape.model).values():
            inner = node.get(field.name) if isinstance(node, dict) else None
            yield from places(field.shape, inner, (*path, field.name), (*above, shape.model))


def filled(document: Any, model: type, path: Path, count: int) -> Any:
    """A copy of a document with `count` items at a place; two of a list are alike."""
    document = deep_copy(document)
    node, shape = document, FieldType("object", model)
    for index, step in enumerate(path):
        shape = fields_of_model(shape.model)[step].shape if shape.form == "object" else shape.item
        is_last = index == len(path) - 1
        if is_last or (isinstance(node, dict) and step not in node) or (isinstance(node, list) and not node):
            value = sample(shape, 0)
            if isinstance(node, list):
                node.append(value)
            elif not (is_last and node.get(step)):
                node[step] = value
        node = node[step]
    first = node[0] if isinstance(node, list) else next(iter(node.values()))
    if isinstance(node, list):
        node[:] = [_varied(first, number // 2) for number in range(count)]
    else:
        node.clear()
        node.update((f"a{number}", first) for number in range(count))
    return document


def _varied(item: Any, number: int) -> Any:
    """The same item with another name, or whatever it is known by."""
    if not isinstance(item, dict):
        if isinstance(item, str):
            return f"{item}{number}" if number else item
        return item + number % 4 if isinstance(item, int) and not isinstance(item, bool) else item
    for key in KEYS:
        if key in item:
            return item | {key: _varied(item[key], number)}
    return {name: _varied(value, number) if isinstance(value, str) else value for name, value in item.items()}
