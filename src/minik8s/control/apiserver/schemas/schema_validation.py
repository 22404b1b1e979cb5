"""Validates the schema of a custom resource. Pure; called by `definition_validation`.

Defaults only have a meaning in a structural schema, and CEL rules only get types from a valid one. These checks are
therefore left out where an earlier one has failed, as in Kubernetes.
"""

from typing import Any

from minik8s.api.documents import Document
from minik8s.api.encoding.limits import exceeds_max_depth
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid
from minik8s.control.apiserver.schemas.default_validation import default_errors
from minik8s.control.apiserver.schemas.internal_version import schema_for_error_message
from minik8s.control.apiserver.schemas.keyword_validation import is_foreign, keyword_errors
from minik8s.control.apiserver.schemas.rule_validation import rule_errors
from minik8s.control.apiserver.schemas.schema_encoding import has_keyword
from minik8s.control.apiserver.schemas.structural_validation import structure_errors
from minik8s.control.apiserver.schemas.subschemas import Subschema, inner_first, list_subschemas

DEPTH_MAX = 60  # of schemas in schemas; real ones have about a dozen levels
_JSON_DEPTH_MAX = DEPTH_MAX * 3  # A nested schema takes several levels of JSON, as in `{"anyOf": [{...}]}`.
# The keywords that the root may have if there is a status subresource, with their names in Go.
_ROOT_WITH_STATUS = {
    "description": "Description",
    "type": "Type",
    "format": "Format",
    "title": "Title",
    "maximum": "Maximum",
    "exclusiveMaximum": "ExclusiveMaximum",
    "minimum": "Minimum",
    "exclusiveMinimum": "ExclusiveMinimum",
    "maxLength": "MaxLength",
    "minLength": "MinLength",
    "pattern": "Pattern",
    "maxItems": "MaxItems",
    "minItems": "MinItems",
    "uniqueItems": "UniqueItems",
    "multipleOf": "MultipleOf",
    "required": "Required",
    "items": "Items",
    "properties": "Properties",
    "externalDocs": "ExternalDocs",
    "example": "Example",
    "x-kubernetes-preserve-unknown-fields": "XPreserveUnknownFields",
    "x-kubernetes-validations": "XValidations",
}


def check_schema(schema: Any, path: str, *, has_status: bool, is_known: bool = False) -> list[Cause]:
    """Returns the errors in the schema of one version. `is_known` says that the schema is already stored."""
    if not isinstance(schema, dict):
        return [Cause("FieldValueTypeInvalid", "Invalid value: must be a schema", path)]
    if exceeds_max_depth(schema, _JSON_DEPTH_MAX):
        return [invalid(path, "", f"schemas may be nested {DEPTH_MAX} levels deep")]
    causes = _root_keyword_errors(schema, path) if has_status else []
    if schema.get("nullable"):
        causes.append(forbidden(f"{path}.nullable", "nullable cannot be true at the root"))

    parts = list_subschemas(schema, path)
    if any(is_foreign(part.schema) for part in parts):
        keyword_causes, _ = _check_keywords(inner_first(parts))
        # `$schema` is the only foreign form without an error of its own.
        return (causes + keyword_causes) or [invalid(path, "", "OpenAPIV3Schema 'schema' is not supported")]
    return causes + _subschema_errors(parts, path, is_known=is_known)


def _subschema_errors(parts: list[Subschema], path: str, *, is_known: bool) -> list[Cause]:
    """Returns the errors in the structure, the defaults, the keywords and the rules of a schema."""
    structure_causes = [] if is_known else structure_errors(parts)  # An earlier release may have allowed more.
    structure_or_default_causes = structure_causes or list(default_errors(parts))
    ordered_parts = inner_first(parts)
    keyword_causes, faulty_parts = _check_keywords(ordered_parts)
    if structure_or_default_causes:
        return structure_or_default_causes + keyword_causes
    valid_parts = (part for part in ordered_parts if part not in faulty_parts)
    return [*keyword_causes, *rule_errors(valid_parts, path, is_known=is_known)]


def _check_keywords(parts: list[Subschema]) -> tuple[list[Cause], set[Subschema]]:
    """Returns the errors in keywords, and the parts that have such an error or contain a part that has one."""
    causes = []
    faulty_parts: set[Subschema] = set()
    for part in parts:
        if errors := keyword_errors(part):
            causes += errors
            faulty_parts.update(part.lineage())
    return causes, faulty_parts


def _root_keyword_errors(schema: Document, path: str) -> list[Cause]:
    """Returns errors for keywords that the root must not have if there is a status subresource."""
    if (root_type := schema.get("type")) not in (None, "", "object"):
        why = 'only "object" is allowed as the type at the root of the schema if the status subresource is enabled'
        return [invalid(f"{path}.type", root_type, why)]
    if any(keyword not in _ROOT_WITH_STATUS for keyword in schema if has_keyword(schema, keyword)):
        location = "at the root of the schema if the status subresource is enabled"
        why = f"only [{' '.join(_ROOT_WITH_STATUS.values())}] fields are allowed {location}"
        return [invalid(path, schema_for_error_message(schema), why)]
    return []
