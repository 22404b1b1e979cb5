"""Derives schemas from the types of the Gateway API, and builds those of statuses, which have no types. Pure."""

from typing import Annotated, Any, get_type_hints

from msgspec import inspect

from minik8s.node.ingress.gateway import kinds, schema_markers

Schema = dict[str, Any]

# The values of `matchLabels` have no type in its model.
_SCALARS = {
    inspect.StrType: "string",
    inspect.AnyType: "string",
    inspect.IntType: "integer",
    inspect.BoolType: "boolean",
}


def schema_of(model: Any) -> Schema:
    """Returns the schema of a type. Fields without a default are required; empty defaults are left out."""
    return _type_schema(inspect.type_info(model))


def _type_schema(type_: inspect.Type, without: tuple[str, ...] = ()) -> Schema:
    """`without` has the fields of a struct to leave out. An annotation adds to them with the keyword "without"."""
    match type_:
        case inspect.Metadata(type=inner, extra_json_schema=keywords):
            keywords = dict(keywords or {})
            omitted_fields = (*without, *keywords.pop("without", ()))
            return _type_schema(inner, omitted_fields) | keywords
        case inspect.UnionType(types=(inner, inspect.NoneType())):
            return _type_schema(inner, without)
        case inspect.ListType(item_type=item) | inspect.VarTupleType(item_type=item):
            return {"type": "array", "items": _type_schema(item), "x-kubernetes-list-type": "atomic"}
        case inspect.DictType(value_type=value):
            return {"type": "object", "additionalProperties": _type_schema(value)}
        case inspect.StructType(cls=model, fields=all_fields):
            fields = {field.encode_name: field for field in all_fields if field.encode_name not in without}
            return _struct_schema(model, fields)
    return {"type": _SCALARS[type(type_)]}


def _struct_schema(model: type, fields: dict[str, inspect.Field]) -> Schema:
    keywords = {
        "properties": {name: _type_schema(field.type) | _default_value_schema(field) for name, field in fields.items()},
        "required": sorted(name for name, field in fields.items() if field.required),
        "x-kubernetes-validations": list(getattr(model, "validations", ())),
    }
    return {"type": "object"} | {name: value for name, value in keywords.items() if value}


def _default_value_schema(field: inspect.Field) -> Schema:
    return {"default": field.default} if field.default and isinstance(field.default, str | int) else {}


def spec_schema(model: type) -> Schema:
    """Returns the schema of the spec of a kind."""
    return schema_of(get_type_hints(model, include_extras=True)["spec"])


def string_schema(shortest: int | None = None, longest: int | None = None, pattern: str = "", **more: Any) -> Schema:
    """Returns the schema of a string with limits of its length."""
    return schema_of(Annotated[str, schema_markers.string_constraints(shortest, longest, pattern or None)]) | more


def enum_schema(*values: str, **more: Any) -> Schema:
    """Returns the schema of a string that is one of `values`."""
    return {"type": "string", "enum": list(values)} | more


def integer_schema(lowest: int | None = None, highest: int | None = None, **more: Any) -> Schema:
    """Returns the schema of a 32-bit integer."""
    return schema_of(Annotated[int, schema_markers.integer_constraints(lowest, highest)]) | more


def object_schema(required: str = "", /, *rules: Schema, **fields: Schema) -> Schema:
    """Returns the schema of an object. `required` has the names of the required fields, separated by spaces."""
    schema: Schema = {"type": "object", "properties": fields}
    if required:
        schema["required"] = required.split()
    return with_validations(schema, *rules)


def with_validations(schema: Schema, *rules: Schema, **more: Any) -> Schema:
    """Returns a schema with further validations and keywords."""
    if rules:
        schema = schema | {"x-kubernetes-validations": list(rules)}
    return schema | more


def array_schema(
    items: Schema, most: int | None, *rules: Schema, least: int | None = None, by: str = "atomic"
) -> Schema:
    """Returns the schema of a list. `by` is `atomic`, `set`, or the field that identifies an item in patches."""
    constraints = schema_markers.list_constraints(most, *rules, least=least, by=by)
    return {"type": "array", "items": items} | (constraints.extra_json_schema or {})


SECTION_NAME = schema_of(schema_markers.SectionName)
CONTROLLER = schema_of(schema_markers.ControllerName)
ROUTE_KIND = schema_of(kinds.RouteKind)
PARENT = schema_of(kinds.ParentReference)


_REASON_PATTERN = "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"  # InvalidParameters
_TYPE_PATTERN = rf"^({schema_markers.SUBDOMAIN}/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$"  # example.com/Ready
_CONDITION = object_schema(
    "lastTransitionTime message reason status type",
    lastTransitionTime=string_schema(format="date-time"),
    message=string_schema(longest=32768),
    observedGeneration={"type": "integer", "format": "int64", "minimum": 0},
    reason=string_schema(shortest=1, longest=1024, pattern=_REASON_PATTERN),
    status=enum_schema("True", "False", "Unknown"),
    type=string_schema(longest=316, pattern=_TYPE_PATTERN),
)


def conditions_schema(least: int | None = None) -> Schema:
    """Returns the schema of a list of conditions."""
    return array_schema(_CONDITION, most=8, least=least, by="type")


def pending_status_schema(*types: str, **fields: Schema) -> Schema:
    """Returns the schema of a status whose conditions are Unknown until a controller sets them."""
    unknown = [
        {
            "type": type_,
            "status": "Unknown",
            "reason": "Pending",
            "message": "Waiting for controller",
            "lastTransitionTime": "1970-01-01T00:00:00Z",
        }
        for type_ in types
    ]
    schema = object_schema(conditions=conditions_schema() | {"default": unknown}, **fields)
    return schema | {"default": {"conditions": unknown}}
