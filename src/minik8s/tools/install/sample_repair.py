"""Makes a custom resource fit its schema, as samples fall behind their CustomResourceDefinition. Pure."""

import re
from collections.abc import Iterator, Sequence
from typing import Any

from minik8s.api.documents import Document

_IDENTITY_FIELDS = ("apiVersion", "kind", "metadata")
_NAME = "sample"
_MAIN_FIELD = re.compile(r"image|repository|tag|replicas|size|version|port")
# Words in the names of components that an operator can do without.
_ADDITIONAL = re.compile(r"(?i)init|sidecar|extra|additional|ephemeral|volume|backup|exporter")


def repaired(document: Document, definitions: Sequence[Document]) -> Document:
    """Return an object in a served version, without unknown fields, and with the required ones."""
    group, _, version = document["apiVersion"].partition("/")
    for definition in definitions:
        spec = definition["spec"]
        served = [candidate for candidate in spec["versions"] if candidate["served"]]
        if not served or (spec["group"], spec["names"]["kind"]) != (group, document["kind"]):
            continue

        # The object's own version if it is served, or else the storage version.
        chosen = max(served, key=lambda candidate: (candidate["name"] == version, candidate["storage"]))
        schema = chosen["schema"]["openAPIV3Schema"]
        content = {name: value for name, value in document.items() if name not in _IDENTITY_FIELDS}
        if "spec" in schema.get("properties", ()):
            content = {"spec": {}} | content
        return {
            **_fitted(content, schema, ""),
            "apiVersion": f"{group}/{chosen['name']}",
            "kind": document["kind"],
            "metadata": document["metadata"],
        }
    return document


def least_samples(definitions: Sequence[Document]) -> Iterator[Document]:
    """Yield an object of each kind with only its required fields."""
    for definition in definitions:
        spec = definition["spec"]
        kind = spec["names"]["kind"]
        stub = {"apiVersion": f"{spec['group']}/", "kind": kind, "metadata": {"name": _NAME}}
        yield repaired(stub, definitions)  # This also chooses the version.


def filled_samples(definitions: Sequence[Document]) -> Iterator[Document]:
    """Yield an object of each kind that also says what to run. Many schemas require nothing, unlike their operators."""
    for definition, sample in zip(definitions, least_samples(definitions), strict=True):
        version = sample["apiVersion"].partition("/")[2]
        matching = [candidate for candidate in definition["spec"]["versions"] if candidate["name"] == version]
        yield _filled(sample, matching[0]["schema"]["openAPIV3Schema"] if matching else {}, "")


def _filled(value: Any, schema: Document, name: str) -> Any:
    """Return the value of the field `name` with the main fields that it lacks. The whole object has the name ""."""
    if isinstance(value, list):
        return [_filled(item, schema.get("items") or {}, name) for item in value]
    if not isinstance(value, dict):
        return value
    properties = schema.get("properties") or {}
    needed = {
        key: _least_value(field_schema, key)
        for key, field_schema in properties.items()
        if name and "default" not in field_schema and _is_main_field(key, field_schema, name)
    }
    return {key: _filled(part, properties.get(key, {}), key) for key, part in (needed | value).items()}


def _is_main_field(name: str, schema: Document, parent: str) -> bool:
    """Whether a field names an image or its like, or is a component or a template that leads to one."""
    inner_fields = (schema.get("items") or schema).get("properties") or {}
    if not inner_fields:
        is_scalar = schema.get("type") in ("string", "integer")
        is_name_of_list_item = name == "name" and parent.endswith("s")  # as in "containers"
        return is_scalar and bool(_MAIN_FIELD.fullmatch(name) or is_name_of_list_item)
    is_main_component = "image" in inner_fields and parent == "spec" and not _ADDITIONAL.search(name)
    is_template_spec = name == "spec" and parent == "template"
    return is_main_component or name in ("image", "template") or is_template_spec


def _fitted(value: Any, schema: Document, name: str) -> Any:
    """Return the value of the field `name` without unknown fields, and with the required ones. Replaces None."""
    if value is None:
        return _least_value(schema, name)
    if isinstance(value, list):
        return [_fitted(item, schema.get("items") or {}, name) for item in value]
    if not (isinstance(value, dict) and (properties := schema.get("properties"))):
        return value
    is_open = schema.get("x-kubernetes-preserve-unknown-fields")
    kept = {key: part for key, part in value.items() if part is not None and (is_open or key in properties)}
    fields = dict.fromkeys(schema.get("required", ())) | kept  # A required field that is missing gets None.
    return {key: _fitted(part, properties.get(key, {}), key) for key, part in fields.items()}


def _least_value(schema: Document, name: str) -> Any:
    """Return a minimal value for a schema. The name of its field suggests what is plausible."""
    if "default" in schema:
        return schema["default"]
    if schema.get("enum"):
        return schema["enum"][0]
    match schema.get("type"):
        case "object":
            return _fitted({}, schema, name)
        case "array":
            return [_least_value(schema.get("items") or {}, name)]
        case "integer" | "number":
            return int(schema.get("minimum") or (8080 if name.lower().endswith("port") else 1))
        case "boolean":
            return False
    if name in ("version", "tag"):
        return "1.0.0"
    if name.lower().endswith(("size", "storage", "memory")):
        return "1Gi"
    if name.lower().endswith("image"):
        return f"example.com/{_NAME}:1"
    return _NAME
