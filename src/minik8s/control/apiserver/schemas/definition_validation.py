"""Validates CustomResourceDefinitions, except for their schemas: names, versions, columns, conversion. Pure.

As k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation, with the same order, messages and paths, which are
those of upstream's internal version (`internal_version`). `schema_validation` validates the schemas. An update is not
rejected for errors that the stored definition already has.
"""

import json
from collections.abc import Iterator
from typing import NamedTuple
from urllib.parse import urlsplit

from minik8s.api.documents import Document, is_condition_true
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_1035_label_errors, dns_subdomain_errors
from minik8s.api.validation_causes import duplicate, forbidden, invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import too_many, validate_immutable
from minik8s.control.apiserver.rules.webhookclient import (
    validate_ca_bundle,
    validate_client_config,
    validate_review_versions,
)
from minik8s.control.apiserver.schemas import field_paths
from minik8s.control.apiserver.schemas.internal_version import crd_version_for_error_message, hoist_common_fields
from minik8s.control.apiserver.schemas.keyword_validation import keyword_errors
from minik8s.control.apiserver.schemas.schema_validation import check_schema
from minik8s.control.apiserver.schemas.structural_validation import check_structure
from minik8s.control.apiserver.schemas.subschemas import inner_first, list_subschemas

_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")
_COLUMN_FORMATS = ("byte", "date", "date-time", "double", "float", "int32", "int64", "password")
_WARNING_BYTES_MAX = 256
_SELECTABLE_MAX = 8
_APPROVAL_ANNOTATION = "api-approved.kubernetes.io"
_PROTECTED_DOMAINS = ("k8s.io", "kubernetes.io")
_COMMON_SCHEMA = "spec.validation"
_REQUIRED_NAMES = ("plural", "singular", "kind", "listKind")
_ANY_OBJECT = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}


def validate_create(document: Document) -> list[Cause]:
    """Returns the errors in a new definition."""
    causes = _new_definition_errors(document, may_preserve=False)
    return causes + _preserve_unknown_fields_errors(document.get("spec", {}))


def validate_create_v1beta1(document: Document) -> list[Cause]:
    """Returns the errors in a new definition of v1beta1, which may preserve all unknown fields."""
    return _new_definition_errors(document, may_preserve=True)


def _new_definition_errors(document: Document, *, may_preserve: bool) -> list[Cause]:
    spec = document.get("spec", {})
    metadata = document["metadata"]
    causes = []
    name = f"{spec.get('names', {}).get('plural', '')}.{spec.get('group', '')}"
    if metadata.get("name") != name:
        why = 'must be spec.names.plural+"."+spec.group'
        causes.append(invalid("metadata.name", metadata.get("name", ""), why))
    causes += _spec_and_schema_errors(spec, None, may_preserve=may_preserve)
    causes += _stored_version_errors(document)
    return causes + _api_approval_errors(spec, metadata, None)


def validate_update(new: Document, old: Document) -> list[Cause]:
    """Returns the errors in an updated definition."""
    causes: list[Cause] = []
    spec = new.get("spec", {})
    old_spec = old.get("spec", {})
    may_preserve = bool(old_spec.get("preserveUnknownFields"))
    if spec != old_spec:
        causes += _spec_and_schema_errors(spec, old, may_preserve=may_preserve)
        causes += _immutable_field_errors(spec, old)
    causes += _names_errors((new.get("status") or {}).get("acceptedNames") or {}, "status.acceptedNames")
    causes += _stored_version_errors(new)
    causes += _api_approval_errors(spec, new["metadata"], old["metadata"])
    if not may_preserve:
        causes += _preserve_unknown_fields_errors(spec)
    return causes


def _spec_and_schema_errors(spec: Document, old: Document | None, *, may_preserve: bool) -> list[Cause]:
    """Returns the errors in a spec.

    If it preserves all unknown fields and may do so, its schemas are optional and need not be structural.
    """
    if not (may_preserve and spec.get("preserveUnknownFields")):
        return _spec_errors(hoist_common_fields(spec), old)

    # The spec is checked with a placeholder for each schema. Of the real ones, only keywords and patterns are checked.
    versions = spec.get("versions") or []
    without_schemas = spec | {"versions": [version | {"schema": _ANY_OBJECT} for version in versions]}
    causes = _spec_errors(hoist_common_fields(without_schemas), old)
    for index, version in enumerate(versions):
        if schema := _openapi_schema(version.get("schema")):
            path = f"spec.versions[{index}].schema.openAPIV3Schema"
            for part in inner_first(list_subschemas(schema, path)):
                causes += keyword_errors(part)
            causes += [cause for cause in check_structure(schema, path) if cause.field.endswith(".pattern")]
    return causes


def _immutable_field_errors(spec: Document, old: Document) -> list[Cause]:
    """Returns errors for changed fields that are immutable, some of them only once the kind is served."""
    old_spec = old["spec"]
    names = spec.get("names", {})
    causes: list[Cause] = []
    if is_condition_true(old, "Established"):
        causes += validate_immutable("spec.scope", spec.get("scope"), old_spec.get("scope"))
        causes += validate_immutable("spec.names.kind", names.get("kind"), old_spec["names"].get("kind"))
    causes += validate_immutable("spec.group", spec.get("group"), old_spec.get("group"))
    return causes + validate_immutable("spec.names.plural", names.get("plural"), old_spec["names"].get("plural"))


def _spec_errors(spec: Document, old: Document | None) -> list[Cause]:
    """Returns the errors in a spec in the internal version."""
    causes = _group_errors(spec.get("group", ""))
    causes += _enum_errors("spec.scope", spec.get("scope", ""), ("Cluster", "Namespaced"))

    versions = spec.get("versions") or []
    causes += _missing_schema_errors(spec)
    stored_schemas = _stored_schemas_by_version(old)
    for index, version in enumerate(versions):
        causes += _dns_label_errors(f"spec.versions[{index}].name", version.get("name", ""), is_empty_allowed=False)
        causes += _version_errors(version, spec, f"spec.versions[{index}]", stored_schemas)
    causes += _version_list_errors(versions)

    names = spec.get("names", {})
    causes += [required(f"spec.names.{field}") for field in _REQUIRED_NAMES if not names.get(field)]
    causes += _names_errors(names, "spec.names")

    causes += _common_schema_errors(spec, stored_schemas)
    causes += _common_field_errors(spec, "spec", _openapi_schema(spec.get("validation")))

    # The caBundle only has to stay valid: once the kind is served, and if it was valid before.
    checks_bundle = old is not None and is_condition_true(old, "Established") and not has_invalid_ca_bundle(old)
    return causes + _conversion_errors(spec.get("conversion", {}), checks_bundle=checks_bundle)


def _missing_schema_errors(spec: Document) -> list[Cause]:
    """Returns errors for versions without a schema, unless the spec has one for all versions."""
    if _openapi_schema(spec.get("validation")):
        return []
    return [
        required(f"spec.versions[{index}].schema.openAPIV3Schema")
        for index, version in enumerate(spec.get("versions") or [])
        if not _openapi_schema(version.get("schema"))
    ]


def _common_schema_errors(spec: Document, stored_schemas: dict[str, Document]) -> list[Cause]:
    """Returns the errors in the schema that all versions share, if there is one."""
    schema = spec.get("validation")
    if not schema:
        return []
    versions = spec.get("versions") or []
    has_status = any(_has_status_subresource(holder) for holder in (spec, *versions))
    is_stored = bool(versions) and stored_schemas.get(versions[0].get("name", "")) == _openapi_schema(schema)
    return _schema_errors(schema, _COMMON_SCHEMA, has_status=has_status, is_known=is_stored)


def _group_errors(group: str) -> list[Cause]:
    if not group:
        return [required("spec.group")]
    if errors := dns_subdomain_errors(group):
        return [invalid("spec.group", group, ",".join(errors))]
    if "." not in group:
        return [invalid("spec.group", group, "should be a domain with at least one dot")]
    return []


def _stored_schemas_by_version(old: Document | None) -> dict[str, Document]:
    """Returns the schemas of the stored definition by version: the cost of their rules is not checked again."""
    if not old:
        return {}
    return {version["name"]: _openapi_schema(version.get("schema")) for version in old["spec"].get("versions") or ()}


def _openapi_schema(validation: Document | None) -> Document:
    return (validation or {}).get("openAPIV3Schema") or {}


def _has_status_subresource(holder: Document) -> bool:
    return (holder.get("subresources") or {}).get("status") is not None


def _version_list_errors(versions: list[Document]) -> list[Cause]:
    causes = []
    reported_versions = [crd_version_for_error_message(version) for version in versions]
    if versions and len({version.get("name") for version in versions}) != len(versions):
        causes.append(invalid("spec.versions", reported_versions, "must contain unique version names"))
    if sum(bool(version.get("storage")) for version in versions) != 1:
        why = "must have exactly one version marked as storage version"
        causes.append(invalid("spec.versions", reported_versions or None, why))
    first_name = versions[0].get("name", "") if versions else ""  # The internal version repeats it as spec.version.
    return causes + _dns_label_errors("spec.version", first_name)


def _names_errors(names: Document, path: str) -> list[Cause]:
    causes = []
    for field in ("plural", "singular"):
        causes += _dns_label_errors(f"{path}.{field}", names.get(field, ""))
    for field in ("kind", "listKind"):
        if (text := names.get(field, "")) and (errors := dns_1035_label_errors(text.lower())):
            why = f"may have mixed case, but should otherwise match: {','.join(errors)}"
            causes.append(invalid(f"{path}.{field}", text, why))
    for index, text in enumerate(names.get("shortNames") or ()):
        causes += _dns_label_errors(f"{path}.shortNames[{index}]", text, is_empty_allowed=False)
    if names.get("kind") and names.get("kind") == names.get("listKind"):
        causes.append(invalid(f"{path}.listKind", names["listKind"], "kind and listKind may not be the same"))
    for index, text in enumerate(names.get("categories") or ()):
        causes += _dns_label_errors(f"{path}.categories[{index}]", text, is_empty_allowed=False)
    return causes


def _dns_label_errors(path: str, text: str, *, is_empty_allowed: bool = True) -> list[Cause]:
    errors = dns_1035_label_errors(text) if text or not is_empty_allowed else []
    return [invalid(path, text, ",".join(errors))] if errors else []


def _version_errors(version: Document, spec: Document, path: str, stored_schemas: dict[str, Document]) -> list[Cause]:
    """Returns the errors in a version. `stored_schemas` has the schemas of the stored definition."""
    causes = [
        invalid(f"{path}.deprecationWarning", version["deprecationWarning"], why)
        for why in _deprecation_warning_errors(version)
    ]
    if schema := version.get("schema"):
        is_per_version = any(sibling.get("subresources") for sibling in spec["versions"])
        is_stored = stored_schemas.get(version.get("name", "")) == _openapi_schema(schema)
        has_status = _has_status_subresource(version if is_per_version else spec)
        causes += _schema_errors(schema, f"{path}.schema", has_status=has_status, is_known=is_stored)
    effective_schema = _openapi_schema(version.get("schema") or spec.get("validation"))
    return causes + _common_field_errors(version, path, effective_schema)


def _schema_errors(validation: Document, path: str, *, has_status: bool, is_known: bool) -> list[Cause]:
    schema = validation.get("openAPIV3Schema")
    if schema is None:
        return []
    return check_schema(schema, f"{path}.openAPIV3Schema", has_status=has_status, is_known=is_known)


def _common_field_errors(holder: Document, path: str, schema: Document) -> list[Cause]:
    """Returns the errors in fields that a version has, or the spec for all versions."""
    causes: list[Cause] = []
    if (scale := (holder.get("subresources") or {}).get("scale")) is not None:
        causes += _scale_errors(scale, f"{path}.subresources.scale")
    for index, column in enumerate(holder.get("additionalPrinterColumns") or ()):
        causes += _printer_column_errors(column, f"{path}.additionalPrinterColumns[{index}]")
    return causes + _selectable_field_errors(holder.get("selectableFields") or [], schema, f"{path}.selectableFields")


def _deprecation_warning_errors(version: Document) -> Iterator[str]:
    """Returns the errors in the deprecation warning of a version."""
    text = version.get("deprecationWarning")
    if text is None:
        return
    if not version.get("deprecated"):
        yield "can only be set for deprecated versions"
        return
    if len(text.encode()) > _WARNING_BYTES_MAX:
        yield f"must be <= {_WARNING_BYTES_MAX} characters long"
    if not text:
        yield "must not be an empty string"
    for index, char in enumerate(text):
        if not char.isprintable():
            yield f"must only contain printable UTF-8 characters; non-printable character found at index {index}"
            return


def _scale_errors(scale: Document, path: str) -> list[Cause]:
    causes = []
    for field, part in (("specReplicasPath", "spec"), ("statusReplicasPath", "status")):
        json_path = scale.get(field)
        if not json_path:
            causes.append(required(f"{path}.{field}"))
        elif errors := _simple_json_path_errors(f"{path}.{field}", json_path):
            causes += errors
        elif not json_path.startswith(f".{part}."):
            causes.append(invalid(f"{path}.{field}", json_path, f"should be a json path under .{part}"))

    if json_path := scale.get("labelSelectorPath"):
        if errors := _simple_json_path_errors(f"{path}.labelSelectorPath", json_path):
            causes += errors
        elif not json_path.startswith((".spec.", ".status.")):
            why = "should be a json path under either .spec or .status"
            causes.append(invalid(f"{path}.labelSelectorPath", json_path, why))
    return causes


def _printer_column_errors(column: Document, path: str) -> list[Cause]:
    causes = [required(f"{path}.name")] if not column.get("name") else []
    why = f"must be one of {','.join(_COLUMN_TYPES)}"
    if not column.get("type"):
        causes.append(required(f"{path}.type", why))
    elif column["type"] not in _COLUMN_TYPES:
        causes.append(invalid(f"{path}.type", column["type"], why))
    if column.get("format") and column["format"] not in _COLUMN_FORMATS:
        causes.append(invalid(f"{path}.format", column["format"], f"must be one of {','.join(_COLUMN_FORMATS)}"))
    if not column.get("jsonPath"):
        return [*causes, required(f"{path}.JSONPath")]
    return causes + _simple_json_path_errors(f"{path}.JSONPath", column["jsonPath"])


def _simple_json_path_errors(path: str, text: str) -> list[Cause]:
    return [] if text.startswith(".") else [invalid(path, text, "must be a simple json path starting with .")]


def _selectable_field_errors(fields: list[Document], schema: Document, path: str) -> list[Cause]:
    """Returns the errors in selectableFields, which must be strings, booleans or integers outside of lists."""
    causes = []
    earlier_paths = set()
    for index, field in enumerate(fields):
        text = field.get("jsonPath", "")
        field_path = f"{path}[{index}].jsonPath"
        if not text:
            causes.append(required(field_path))
            continue
        try:
            resolved_path, field_schema = field_paths.resolve_field_path(schema, text, allows_brackets=False)
        except field_paths.InvalidFieldPath as error:
            causes.append(invalid(field_path, text, f"is an invalid path: {error}"))
            continue
        if resolved_path.partition(".")[0] == "metadata":
            causes.append(invalid(field_path, text, "must not point to fields in metadata"))
        if field_schema.get("type") not in ("string", "boolean", "integer"):
            why = "must point to a field of type string, boolean or integer. "
            causes.append(invalid(field_path, text, f"{why}Enum string fields and strings with formats are allowed."))
        if resolved_path in earlier_paths:
            causes.append(duplicate(field_path, text))
        earlier_paths.add(resolved_path)
    if len(earlier_paths) > _SELECTABLE_MAX:
        causes.append(too_many(path, len(earlier_paths), _SELECTABLE_MAX))
    return causes


def _conversion_errors(conversion: Document, *, checks_bundle: bool) -> list[Cause]:
    path = "spec.conversion"
    causes = _enum_errors(f"{path}.strategy", conversion.get("strategy", ""), ("None", "Webhook"))
    webhook = conversion.get("webhook") or {}
    client = webhook.get("clientConfig")
    versions = webhook.get("conversionReviewVersions") or []
    if conversion.get("strategy") != "Webhook":
        why = "should not be set when strategy is not set to Webhook"
        if client is not None:
            causes.append(forbidden(f"{path}.webhookClientConfig", why))
        if versions:
            causes.append(forbidden(f"{path}.conversionReviewVersions", why))
        return causes

    if client is None:
        causes.append(required(f"{path}.webhookClientConfig", "required when strategy is set to Webhook"))
    else:
        causes += validate_client_config(client, f"{path}.webhookClientConfig", checks_bundle=checks_bundle)
    return causes + validate_review_versions(versions, f"{path}.conversionReviewVersions")


def _stored_version_errors(document: Document) -> list[Cause]:
    path = "status.storedVersions"
    versions = document.get("spec", {}).get("versions") or ()
    stored = (document.get("status") or {}).get("storedVersions") or []
    if not stored:
        return [invalid(path, None, "must have at least one stored version")]
    causes = [
        invalid(path, stored, f"must have the storage version {version['name']}")
        for version in versions
        if version.get("storage") and version.get("name") not in stored
    ]
    names = {version.get("name") for version in versions}
    for index, name in enumerate(stored):
        if name not in names:
            why = (
                f"missing from spec.versions; {name} was previously a storage version, and must remain in "
                f"spec.versions until a storage migration ensures no data remains persisted in {name} and removes "
                f"{name} from status.storedVersions"
            )
            causes.append(invalid(f"{path}[{index}]", name, why))
    return causes


def _preserve_unknown_fields_errors(spec: Document) -> list[Cause]:
    if not spec.get("preserveUnknownFields"):
        return []
    why = "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"
    return [invalid("spec.preserveUnknownFields", True, why)]


class ApiApproval(NamedTuple):
    """What the approval annotation of a definition says, as the reason and the message of a condition."""

    reason: str
    message: str


def api_approval(spec: Document, metadata: Document) -> ApiApproval | None:
    """Returns the state of the approval annotation, or None if the group needs none. Those of Kubernetes do."""
    group = spec.get("group", "")
    if not any(group == domain or group.endswith(f".{domain}") for domain in _PROTECTED_DOMAINS):
        return None
    text = (metadata.get("annotations") or {}).get(_APPROVAL_ANNOTATION) or ""
    why = f"protected groups must have approval annotation {json.dumps(_APPROVAL_ANNOTATION)}"
    see = "see https://github.com/kubernetes/enhancements/pull/1111"
    if not text:
        return ApiApproval("MissingAnnotation", f"{why}, {see}")
    if text.startswith("unapproved"):
        return ApiApproval("UnapprovedAnnotation", f"not approved: {json.dumps(text, ensure_ascii=False)}")
    if _is_absolute_url(text):
        return ApiApproval("ApprovedAnnotation", f"approved in {text}")
    return ApiApproval("InvalidAnnotation", f'{why} with either a URL or a reason starting with "unapproved", {see}')


def _api_approval_errors(spec: Document, metadata: Document, old_metadata: Document | None) -> list[Cause]:
    """Returns errors for the approval annotation. If it was missing or invalid, it may stay so."""
    approval = api_approval(spec, metadata)
    if approval is None or (old_metadata is not None and api_approval(spec, old_metadata) == approval):
        return []
    path = f"metadata.annotations[{_APPROVAL_ANNOTATION}]"
    if approval.reason == "MissingAnnotation":
        return [required(path, approval.message)]
    if approval.reason == "InvalidAnnotation":
        return [invalid(path, metadata["annotations"][_APPROVAL_ANNOTATION], approval.message)]
    return []


def _is_absolute_url(text: str) -> bool:
    try:
        parts = urlsplit(text)
    except ValueError:
        return False
    return bool(parts.scheme and parts.netloc)


def has_invalid_ca_bundle(definition: Document) -> bool:
    """Whether the conversion webhook of a definition has a caBundle without valid certificates."""
    webhook = definition["spec"].get("conversion", {}).get("webhook") or {}
    bundle = (webhook.get("clientConfig") or {}).get("caBundle")
    return bool(bundle and validate_ca_bundle(bundle, "caBundle"))


def _enum_errors(path: str, value: str, supported: tuple[str, ...]) -> list[Cause]:
    if not value:
        return [required(path)]
    return [] if value in supported else [not_supported(path, value, supported)]
