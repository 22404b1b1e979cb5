"""The types of all fields of built-in kinds, as in Go's API types, derived from the models of lightkube.

Strict decoding, normalization and OpenAPI use them. The Python models have less information than Go's types (a Quantity
is a str, a map of quantities is a dict). So the types are read from the text of the annotations, with the help of the
lists below. They are derived on first use.
"""

import re
import sys
from collections.abc import Mapping
from functools import cache
from types import MappingProxyType

import msgspec
from lightkube.models.apiextensions_v1 import JSONSchemaProps
from lightkube.models.resource_v1 import Counter, DeviceAttribute, DeviceCapacity, NodeAllocatableResourceMapping

# Forms: object, list, map, any, schema (a JSON schema, or a value that is allowed instead of one); string int32 int64
# bool number bytes quantity time microtime int-or-string.
_SCALARS = {
    "str": "string",
    "bool": "bool",
    "float": "number",
    "Quantity": "quantity",
    "Time": "time",
    "MicroTime": "microtime",
    "IntOrString": "int-or-string",
}
# Integer fields with 64 bits. All others have 32 bits.
_INT64 = re.compile(
    "activeDeadlineSeconds|capacity|deletionGracePeriodSeconds|expirationSeconds|fsGroup|generation|gid|"
    "gracePeriodSeconds|int|ints|limitBytes|nodeAllocatableUpdatePeriodSeconds|observedGeneration|remainingItemCount|"
    "(?:max|min)(?:Items|Length|Properties)|"
    "resourceSliceCount|revision|runAsGroup|runAsUser|seconds|sinceSeconds|sizeBytes|startingDeadlineSeconds|"
    "supplementalGroups|tailLines|terminationGracePeriodSeconds|tolerationSeconds|uid"
)
# Maps of quantities. All others are maps of strings.
_QUANTITY_MAPS = re.compile(
    "allocatable|allocatedResources|capacity|consumedCapacity|default|defaultRequest|hard|limits|max|maxLimitRequestRatio|min|overhead|"
    "podFixed|requests|resources|used"
)


class FieldType(msgspec.Struct, frozen=True):
    """The type of a field of a built-in kind: its form, and the types of its parts. Decoding follows it."""

    form: str
    model: type[msgspec.Struct] | None = None  # of an object
    item: "FieldType | None" = None  # of a list or a map


# Fields whose types cannot be derived from the models, as MODEL.FIELD.
_BYTES = FieldType("bytes")
_TEXTS = FieldType("map", item=FieldType("list", item=FieldType("string")))
_SPECIAL: dict[str, FieldType] = {
    "APIServiceSpec.caBundle": _BYTES,
    "ConfigMap.binaryData": FieldType("map", item=_BYTES),
    "Secret.data": FieldType("map", item=_BYTES),
    "CertificateSigningRequestSpec.request": _BYTES,
    "CertificateSigningRequestSpec.expirationSeconds": FieldType("int32"),
    "CertificateSigningRequestSpec.extra": _TEXTS,
    "CertificateSigningRequestStatus.certificate": _BYTES,
    "PodDisruptionBudgetStatus.disruptedPods": FieldType("map", item=FieldType("time")),
    "Device.attributes": FieldType("map", item=FieldType("object", DeviceAttribute)),
    "Device.capacity": FieldType("map", item=FieldType("object", DeviceCapacity)),
    "Device.nodeAllocatableResourceMappings": FieldType(
        "map", item=FieldType("object", NodeAllocatableResourceMapping)
    ),
    "CounterSet.counters": FieldType("map", item=FieldType("object", Counter)),
    "DeviceSubRequest.count": FieldType("int64"),
    "ExactDeviceRequest.count": FieldType("int64"),
    "DeviceCounterConsumption.counters": FieldType("map", item=FieldType("object", Counter)),
    "JSONSchemaProps.properties": FieldType("map", item=FieldType("object", JSONSchemaProps)),
    "JSONSchemaProps.patternProperties": FieldType("map", item=FieldType("object", JSONSchemaProps)),
    "JSONSchemaProps.definitions": FieldType("map", item=FieldType("object", JSONSchemaProps)),
    "JSONSchemaProps.dependencies": FieldType("any"),
    "JSONSchemaProps.items": FieldType("schema", JSONSchemaProps),
    "JSONSchemaProps.additionalItems": FieldType("schema", JSONSchemaProps),
    "JSONSchemaProps.additionalProperties": FieldType("schema", JSONSchemaProps),
    "SubjectAccessReviewSpec.extra": _TEXTS,
    "UserInfo.extra": _TEXTS,
    "WebhookClientConfig.caBundle": _BYTES,
}


class Field(msgspec.Struct, frozen=True):
    """A field of an API object: its JSON name and type, and whether it is required."""

    name: str  # in JSON
    shape: FieldType
    required: bool


@cache
def fields_of_model(model: type[msgspec.Struct]) -> Mapping[str, Field]:
    """Returns the fields of a model by name, in the model's order."""
    written = model.__annotations__
    fields = {}
    for attribute, name in zip(model.__struct_fields__, model.__struct_encode_fields__, strict=True):
        annotation = written[attribute]
        optional = re.fullmatch(r"Optional\[(.*)\]|(.*) \| None", annotation)
        what = optional[1] or optional[2] if optional else annotation
        fields[name] = Field(name, _derive_field_type(model, name, what), not optional)
    return MappingProxyType(fields)


def _derive_field_type(model: type[msgspec.Struct], name: str, annotation: str) -> FieldType:
    if special := _SPECIAL.get(f"{model.__name__}.{name}"):
        return special
    if inner := re.fullmatch(r"[Ll]ist\[(.*)\]", annotation):
        return FieldType("list", item=_derive_field_type(model, name, inner[1]))
    leaf = annotation.rpartition(".")[2]
    if leaf == "int":
        return FieldType("int64" if _INT64.fullmatch(name) else "int32")
    if leaf == "dict":
        return FieldType("map", item=FieldType("quantity" if _QUANTITY_MAPS.fullmatch(name) else "string"))
    if leaf in _SCALARS:
        return FieldType(_SCALARS[leaf])
    attribute: object = sys.modules[model.__module__]
    for part in annotation.split("."):
        attribute = getattr(attribute, part)
    if isinstance(attribute, type) and issubclass(attribute, msgspec.Struct):
        return FieldType("object", model=attribute)
    return FieldType("any")


def go_type_name(shape: FieldType) -> str:
    """Returns the name of the type in Go, for error messages."""
    if shape.form == "list" and shape.item:
        return f"[]{go_type_name(shape.item)}"
    if shape.form == "map" and shape.item:
        return "v1.ResourceList" if shape.item.form == "quantity" else f"map[string]{go_type_name(shape.item)}"
    if shape.model:
        return f"{shape.model.__module__.rpartition('_')[2]}.{shape.model.__name__}"
    return {"number": "float64", "bytes": "[]uint8", "int-or-string": "int32", "any": "interface {}"}.get(
        shape.form, shape.form
    )
