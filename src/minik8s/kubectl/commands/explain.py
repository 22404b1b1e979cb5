"""`kubectl explain`: prints the documentation of a kind and its fields, from the server's OpenAPI."""

import textwrap
from collections.abc import Iterator
from typing import Any

from minik8s.api.documents import Document
from minik8s.kubectl.connection import openapi
from minik8s.kubectl.connection.command_line import CommandSpec, FlagDefinition, FlagValues, PositionalArguments
from minik8s.kubectl.connection.errors import CommandError, go_quote
from minik8s.kubectl.connection.session import CommandContext

_WIDTH = 76


def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if len(words) != 1:
        raise CommandError(
            "We accept only this format: explain RESOURCE"
            if words
            else 'You must specify the type of resource to explain. Use "kubectl api-resources" for a complete list of'
            " supported resources."
        )
    if flags.output != "plaintext":
        raise CommandError(f"unrecognized format: {flags.output}")
    name, *path = words[0].split(".")
    resource = kubectl.discovery.find_resource(name)
    if flags.api_version:
        resource = kubectl.discovery.resource_of_document({"apiVersion": flags.api_version, "kind": resource.kind})
    document = openapi.fetch_openapi(kubectl.rest, resource)
    pages = _SchemaFormatter(document)
    schema, property_ = openapi.kind_schema(document, resource), None
    lines = [f"GROUP:      {resource.group}"] if resource.group else []
    lines += [f"KIND:       {resource.kind}", f"VERSION:    {resource.version}", ""]
    print("\n".join(lines))
    for part in path:
        property_ = (pages.resolve_to_object_schema(schema).get("properties") or {}).get(part)
        if property_ is None:
            raise CommandError(f"field {go_quote(part)} does not exist")
        schema = property_
    print(pages.format_schema(schema, path[-1] if path else "", recursive=flags.recursive))


class _SchemaFormatter:
    """Formats the documentation of schemas in one OpenAPI document."""

    def __init__(self, document: Document) -> None:
        self._schemas = document["components"]["schemas"]

    def resolve_to_object_schema(self, schema: Document) -> Document:
        """Returns the schema with the fields: it follows references, list items and map values."""
        while True:
            if reference := _referenced_schema_name(schema):
                schema = self._schemas.get(reference, {})
            elif "items" in schema:
                schema = schema["items"]
            elif isinstance(schema.get("additionalProperties"), dict):
                schema = schema["additionalProperties"]
            else:
                return schema

    def format_schema(self, schema: Document, field: str, *, recursive: bool) -> str:
        lines = []
        if field:
            lines += [f"FIELD: {field} <{self._type_name(schema)}>"]
            values = [str(value) for value in schema.get("enum") or []]
            lines += ["ENUM:", *(f"    {value}" for value in values), ""] if values else ["", ""]
        described = list(dict.fromkeys(self._description_lines(schema)))
        lines.append("DESCRIPTION:")
        lines += [*(line for each in described for line in _wrap_text(each)), "    "] if described else ["    <empty>"]
        below = self.resolve_to_object_schema(schema)
        if below.get("properties"):
            lines += ["FIELDS:", *self._field_lines(below, 1, recursive, ())]
        return "\n".join([*lines, ""])

    def _description_lines(self, schema: Document) -> Iterator[str]:
        if schema.get("description"):
            yield schema["description"]
        if reference := _referenced_schema_name(schema):
            yield from self._description_lines(self._schemas.get(reference, {}))
        elif "items" in schema:
            yield from self._description_lines(schema["items"])

    def _field_lines(self, schema: Document, level: int, recursive: bool, above: tuple[int, ...]) -> Iterator[str]:
        indent = "  " * level
        required = schema.get("required") or []
        for name, each in sorted(schema["properties"].items()):
            yield f"{indent}{name}\t<{self._type_name(each)}>{' -required-' if name in required else ''}"
            if each.get("enum"):
                yield f"{indent}enum: {', '.join(_truncate_list(each['enum']))}"
            if not recursive:
                yield from _wrap_text(each.get("description") or "<no description>")
                yield ""
                continue
            below = self.resolve_to_object_schema(each)
            if below.get("properties") and id(below) not in above:
                yield from self._field_lines(below, level + 1, recursive, (*above, id(below)))

    def _type_name(self, schema: Document) -> str:
        if reference := _referenced_schema_name(schema):
            target = self._schemas.get(reference, {})
            if target.get("type", "object") == "object" and (target.get("properties") or "type" in target):
                return reference.rpartition(".")[2]
            return self._type_name(target) if target.get("type") else reference.rpartition(".")[2]
        if "items" in schema:
            return f"[]{self._type_name(schema['items'])}"
        if isinstance(schema.get("additionalProperties"), dict):
            return f"map[string]{self._type_name(schema['additionalProperties'])}"
        kind: str = schema.get("type", "Object")
        return "Object" if kind == "object" else kind


def _truncate_list(values: list[Any]) -> list[str]:
    """Returns the first items of a long list."""
    shown = [str(value) for value in values[:4]]
    return [*shown, "...."] if len(values) > 4 else shown


def _referenced_schema_name(schema: Document) -> str:
    """Returns the name of the schema to which this schema only refers."""
    target = schema.get("$ref") or next((each.get("$ref") for each in schema.get("allOf") or []), None) or ""
    return str(target).rpartition("/")[2]


def _wrap_text(text: str) -> Iterator[str]:
    for paragraph in text.split("\n"):
        lines = textwrap.wrap(paragraph, _WIDTH, break_long_words=False, break_on_hyphens=False)
        yield from (f"    {line}" for line in lines or [""])


COMMAND = CommandSpec(
    "explain TYPE [--recursive=FALSE|TRUE] [--api-version=api-version-group]",
    "",
    run,
    (
        FlagDefinition("api-version", help="Use given api-version (group/version) of the resource."),
        FlagDefinition("output", default="plaintext", help="plaintext."),
        FlagDefinition("recursive", kind="bool", help="Print the fields of all levels."),
    ),
)
