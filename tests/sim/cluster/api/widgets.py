"""The rules for custom objects: they are read and written by their definition, as the server can have known it."""

from tests.sim.cluster.api.calls import Call
from tests.sim.cluster.objects import Document, Object

_DEFINITION = ("customresourcedefinitions", "", "widgets.example.com")
_RULE = "a custom object follows its definition"


def check_fields(call: Call, result: Document, source: Document, since: float) -> None:
    """The spec of `result` has those fields of `source` that a definition since a revision has, and no others."""
    schemas = [_fields(definition) for definition in call.history.versions_of(*_DEFINITION, since) if definition]
    spec = result.get("spec", {})
    for name, value in source.get("spec", {}).items():
        if all(name in schema for schema in schemas):
            call.expect(spec.get(name) == value, _RULE, f"loses the field {name} of {source['metadata']['name']}")
    for name in spec:
        call.expect(any(name in schema for schema in schemas), _RULE, f"keeps the unknown field {name}")


def check_storage_version(call: Call, stored: Object) -> None:
    versions = [_storage_version(definition) for definition in call.known_versions(*_DEFINITION) if definition]
    call.expect(stored["apiVersion"].rpartition("/")[2] in versions, _RULE, f"stores {stored['apiVersion']}")


def check_unknown_path(call: Call) -> None:
    definitions = call.known_versions(*_DEFINITION)
    is_served = all(definition and definition.condition("Established") == "True" for definition in definitions)
    call.expect(not is_served, _RULE, "is told that the kind is not served")


def _fields(definition: Object) -> Document:
    return definition["spec.versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]


def _storage_version(definition: Object) -> str:
    return next(version["name"] for version in definition["spec.versions"] if version["storage"])
