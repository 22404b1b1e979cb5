"""Validates the schema of a custom resource: it must be structural, and use only supported keywords. Pure.

Called by `definition_validation`. As validateCustomResourceDefinitionValidation of k8s.io/apiextensions-apiserver.
Defaults are validated if the schema is structural, CEL rules if the defaults are valid too, and keywords always.
"""

from typing import Any

from minik8s.api.documents import Document
from minik8s.api.encoding.limits import exceeds_max_depth
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import forbidden, invalid
from minik8s.control.apiserver.schemas import structural
from minik8s.control.apiserver.schemas.default_validation import check_defaults
from minik8s.control.apiserver.schemas.internal_version import schema_for_error_message
from minik8s.control.apiserver.schemas.keyword_validation import check_keywords
from minik8s.control.apiserver.schemas.rule_validation import RuleCost, RuleCostContext
from minik8s.control.apiserver.schemas.schema_encoding import has_keyword
from minik8s.control.apiserver.schemas.structural_validation import check_structure, unsupported_keyword_error

DEPTH_MAX = 60  # of schemas in schemas; real ones have about a dozen levels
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
    """Returns the errors in the schema of one version. `is_known`: it is already stored."""
    if not isinstance(schema, dict):
        return [Cause("FieldValueTypeInvalid", "Invalid value: must be a schema", path)]
    if exceeds_max_depth(schema, DEPTH_MAX * 3):
        return [invalid(path, "", f"schemas may be nested {DEPTH_MAX} levels deep")]
    causes = _root_keyword_errors(schema, path) if has_status else []
    if schema.get("nullable"):
        causes.append(forbidden(f"{path}.nullable", "nullable cannot be true at the root"))
    why_not, rules = unsupported_keyword_error(schema), None
    if not why_not:
        wrong = check_structure(schema, path) or check_defaults(structural.build_schema_tree(schema), path)
        causes += wrong
        rules = None if wrong else RuleCostContext(schema, RuleCost(), is_known=is_known)
    keywords = check_keywords(schema, path, rules)
    causes += keywords.schema + keywords.rules
    if why_not and not causes:
        causes.append(invalid(path, "", why_not))
    return causes + (rules.total.total_cost_errors(path) if rules else [])


def _root_keyword_errors(schema: Document, path: str) -> list[Cause]:
    """Returns errors for keywords that the root must not have if there is a status subresource."""
    if (type_ := schema.get("type")) not in (None, "", "object"):
        why = 'only "object" is allowed as the type at the root of the schema if the status subresource is enabled'
        return [invalid(f"{path}.type", type_, why)]
    if any(keyword not in _ROOT_WITH_STATUS for keyword in schema if has_keyword(schema, keyword)):
        where = "at the root of the schema if the status subresource is enabled"
        why = f"only [{' '.join(_ROOT_WITH_STATUS.values())}] fields are allowed {where}"
        return [invalid(path, schema_for_error_message(schema), why)]
    return []
