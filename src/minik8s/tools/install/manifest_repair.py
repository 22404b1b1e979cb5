"""Repairs an operator's manifests for a sweep, which tests the program and not whether its manifests are current. Pure.

Objects in versions that Kubernetes has removed are converted, and unknown fields of CustomResourceDefinitions are
dropped. Services do without IPv6. Variables that the user is meant to fill in get invented values.
"""

import copy
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from itertools import product
from typing import Any, NamedTuple

from minik8s.api.documents import Document
from minik8s.tools.install.container_replacement import all_containers
from minik8s.tools.install.manifest_lookup import (
    CRD,
    WEBHOOK_CONFIGURATIONS,
    api_group_of,
    is_service,
    namespace_and_name,
)

_CONVERTED_GROUPS = ("apiextensions.k8s.io", "rbac.authorization.k8s.io", "admissionregistration.k8s.io")
_MALFORMED = (AttributeError, KeyError, TypeError)
"""The errors that a field of the wrong type causes. The API server says better what is wrong with such an object."""
_PRESERVE = "x-kubernetes-preserve-unknown-fields"
_DEFINITION_FIELDS = "apiVersion kind metadata spec status"
_SPEC_FIELDS = "group names scope versions conversion preserveUnknownFields"
_NAMES_FIELDS = "kind listKind plural singular shortNames categories"
_VERSION_FIELDS = """name served storage deprecated deprecationWarning schema subresources additionalPrinterColumns
    selectableFields"""
_COLUMN_FIELDS = "name type format description priority jsonPath"
_SCHEMA_KEYWORDS = f"""id $schema $ref description type format title default maximum exclusiveMaximum minimum
    exclusiveMinimum maxLength minLength pattern maxItems minItems uniqueItems multipleOf enum maxProperties
    minProperties required items allOf oneOf anyOf not properties additionalProperties patternProperties dependencies
    additionalItems definitions externalDocs example nullable {_PRESERVE} x-kubernetes-embedded-resource
    x-kubernetes-int-or-string x-kubernetes-list-map-keys x-kubernetes-list-type x-kubernetes-map-type
    x-kubernetes-validations"""
_ALTERNATIVES = ("allOf", "oneOf", "anyOf")
_PLACEHOLDER = re.compile(r"\w*REPLACE_\w+|\$\{\w+\}|<[\w -]+>")  # REPLACE_IMAGE, ${IMAGE} or <your image>
_VARIABLE = re.compile(r"\b(?!KUBERNETES_)[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+\b")  # WATCH_NAMESPACE
# What a program prints about a variable that it needs: "WATCH_NAMESPACE must be set".
_UNSET = re.compile(r"(?i)not (been )?(set|defined|provided)|must (not )?be|required|missing|unset|(?<!\w)empty")
_KEY_ERROR = re.compile(r"KeyError: '([A-Z][A-Z0-9_]+)'")  # from Python's os.environ["TOKEN"]
ANY_VALUE = "invented"
"""The value of a variable whose name suggests no other."""
_VALUES = {
    "IMAGE|IMG": "example.com/sample:1",
    "URL|URI|ENDPOINT": "http://sample.invalid",
    "HOST|HOSTNAME|DOMAIN": "sample.invalid",
    "PORT": "8080",
    "SECONDS|INTERVAL|TIMEOUT|COUNT|WORKERS|REPLICAS": "10",
    "VERSION|TAG": "1.0.0",
    "ENABLED?|DISABLED?|DEBUG": "false",
}
"""Values for variables whose names contain these words. The last such word of a name decides."""


class RepairedManifests(NamedTuple):
    """The objects that a sweep installs."""

    documents: Sequence[Document]
    repairs: Sequence[str]
    """How they differ from the originals. Each completes «the sweep goes on …»."""
    are_originals_refused: bool
    """Whether a current cluster refuses the originals."""


def repair_manifests(documents: Sequence[Document], namespace: str, programs: Collection[str]) -> RepairedManifests:
    """Return objects that a current cluster accepts. `programs`: the workloads whose variables may be invented."""
    documents = copy.deepcopy([*documents])
    repairs = [*_convert_removed_versions(documents), *_prune_definitions(documents)]
    are_originals_refused = bool(repairs)  # A cluster accepts what the remaining repairs change.
    with suppress(*_MALFORMED):
        if names := [*_drop_ip_families(documents)]:
            repairs.append(f"with IPv4 for the Service {', '.join(names)}, as the test clusters have no IPv6")
    with suppress(*_MALFORMED):
        if names := [*dict.fromkeys(_fill_variables(documents, namespace, programs))]:
            repairs.append(describe_invented_variables(names))
    return RepairedManifests(documents, repairs, are_originals_refused)


def _convert_removed_versions(documents: Sequence[Document]) -> list[str]:
    """Convert the objects in removed versions. Return the description of this repair, if there are any."""
    outdated = [document for document in documents if is_in_removed_version(document)]
    if not outdated:
        return []
    kinds = ", ".join(dict.fromkeys(document["kind"] for document in outdated))
    for document in outdated:
        with suppress(*_MALFORMED):
            _convert(document)
    return [f"with v1 in place of v1beta1, which Kubernetes has removed, for {kinds}"]


def _prune_definitions(documents: Sequence[Document]) -> list[str]:
    """Drop the unknown fields of CustomResourceDefinitions. Return a description for each that had some."""
    repairs = []
    for document in documents:
        with suppress(*_MALFORMED):
            if document["kind"] == CRD and (unknown := ", ".join(dict.fromkeys(_drop_unknown_fields(document)))):
                repairs.append(f"without the unknown fields of the CRD {document['metadata']['name']}: {unknown}")
    return repairs


def is_in_removed_version(document: Document) -> bool:
    """Whether an object has a beta version that `repair_manifests` converts."""
    is_policy = "AdmissionPolicy" in document["kind"]
    return api_group_of(document) in _CONVERTED_GROUPS and document["apiVersion"].endswith("/v1beta1") and not is_policy


def unset_variables(log: str) -> list[str]:
    """Return the environment variables of which the last lines of a program say that it needs them."""
    complaints = "\n".join(line for line in log.splitlines() if _UNSET.search(line))
    return [*dict.fromkeys(_KEY_ERROR.findall(log) + _VARIABLE.findall(complaints))]


def invented_value(variable: str, namespace: str) -> str:
    """Return a value that fits the name of a variable. It names no host that exists."""
    values = _VALUES | {"NAMESPACES?": namespace}
    for word, pattern in product(reversed(variable.upper().split("_")), values):
        if re.fullmatch(pattern, word):
            return values[pattern]
    return ANY_VALUE


def describe_invented_variables(names: Collection[str]) -> str:
    """Return the words that complete «the sweep goes on …»."""
    return f"with invented values for the variables {', '.join(names)}"


def _convert(document: Document) -> None:
    document["apiVersion"] = f"{api_group_of(document)}/v1"
    if document["kind"] in WEBHOOK_CONFIGURATIONS:
        for webhook in document.get("webhooks") or ():
            webhook.setdefault("admissionReviewVersions", ["v1beta1"])
            webhook.setdefault("failurePolicy", "Ignore")
            if webhook.get("sideEffects") != "NoneOnDryRun":
                webhook["sideEffects"] = "None"
    if document["kind"] == CRD and isinstance(spec := document.get("spec"), dict):
        document.pop("status", None)
        if re.search(r"(^|\.)(k8s|kubernetes)\.io$", spec["group"]):  # In v1, such a group needs this annotation.
            metadata = document["metadata"]
            metadata["annotations"] = {"api-approved.kubernetes.io": "unapproved"} | (metadata.get("annotations") or {})
        _convert_definition(spec)


def _convert_definition(spec: Document) -> None:
    """In v1beta1, the versions could share their schema, and objects kept the fields that it did not have."""
    only_version = spec.pop("version", "v1")
    keeps_unknown = spec.pop("preserveUnknownFields", True)
    shared = {name: spec.pop(name, None) for name in ("subresources", "additionalPrinterColumns")}
    shared["schema"] = spec.pop("validation", None)
    spec.setdefault("scope", "Namespaced")
    spec["versions"] = spec.get("versions") or [{"name": only_version, "served": True, "storage": True}]
    for version in spec["versions"]:
        version |= {name: copy.deepcopy(value) for name, value in shared.items() if value and name not in version}
        schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
        (schema.get("properties") or {}).pop("metadata", None)
        version["schema"] = {"openAPIV3Schema": _structural(schema | {"type": "object"}, keeps_unknown=keeps_unknown)}
        for column in version.get("additionalPrinterColumns") or ():
            column["jsonPath"] = column.pop("JSONPath", column.get("jsonPath"))
    conversion = spec.get("conversion") or {}
    if "webhookClientConfig" in conversion:
        versions = conversion.pop("conversionReviewVersions", ["v1beta1"])
        client = conversion.pop("webhookClientConfig")
        conversion["webhook"] = {"clientConfig": client, "conversionReviewVersions": versions}


def _structural(schema: Any, *, keeps_unknown: bool) -> Document:
    """Return a schema in which each field has a type, or may have any, as v1 requires."""
    schema = schema if isinstance(schema, dict) else {}
    structural = {key: value for key, value in schema.items() if key not in (*_ALTERNATIVES, "not")}
    if schema.get("properties"):
        fields = {name: _structural(field, keeps_unknown=keeps_unknown) for name, field in schema["properties"].items()}
        structural |= {"type": "object", "properties": fields}
        structural.pop("additionalProperties", None)
    elif isinstance(schema.get("additionalProperties"), dict):
        structural |= {
            "type": "object",
            "additionalProperties": _structural(schema["additionalProperties"], keeps_unknown=keeps_unknown),
        }
    if "items" in schema or schema.get("type") == "array":
        structural |= {"type": "array", "items": _structural(schema.get("items"), keeps_unknown=keeps_unknown)}
    if {alternative.get("type") for alternative in schema.get("anyOf") or ()} == {"integer", "string"}:
        structural.pop("type", None)
        return structural | {"x-kubernetes-int-or-string": True}

    has_any_type = not (structural.get("type") or structural.get("x-kubernetes-int-or-string"))
    is_open_object = keeps_unknown and structural.get("type") == "object" and "additionalProperties" not in structural
    if has_any_type or is_open_object:
        structural[_PRESERVE] = True
    return structural


def _drop_unknown_fields(definition: Document) -> Iterator[str]:
    """Do what the API server does without strict validation, and yield the fields."""
    yield from _drop_other_keys(definition, _DEFINITION_FIELDS, "")
    spec = definition.get("spec") or {}
    yield from _drop_other_keys(spec, _SPEC_FIELDS, "spec.")
    yield from _drop_other_keys(spec.get("names"), _NAMES_FIELDS, "spec.names.")
    for version in spec.get("versions") or ():
        yield from _drop_other_keys(version, _VERSION_FIELDS, "spec.versions[].")
        yield from _drop_other_keys(version.get("subresources"), "status scale", "spec.versions[].subresources.")
        yield from _drop_other_keys(version.get("schema"), "openAPIV3Schema", "spec.versions[].schema.")
        for column in version.get("additionalPrinterColumns") or ():
            yield from _drop_other_keys(column, _COLUMN_FIELDS, "spec.versions[].additionalPrinterColumns[].")
        yield from _drop_unknown_keywords((version.get("schema") or {}).get("openAPIV3Schema"), "openAPIV3Schema")


def _drop_unknown_keywords(schema: Any, name: str) -> Iterator[str]:
    if not isinstance(schema, dict):
        return
    yield from _drop_other_keys(schema, _SCHEMA_KEYWORDS, f"{name}.")

    subschemas = [schema.get(key) for key in ("items", "additionalProperties", "not")]
    for key in _ALTERNATIVES:
        subschemas += schema.get(key) or ()
    if isinstance(schema.get("properties"), dict):
        for field, field_schema in schema["properties"].items():
            yield from _drop_unknown_keywords(field_schema, field)
    for subschema in subschemas:
        yield from _drop_unknown_keywords(subschema, name)


def _drop_other_keys(block: Any, allowed_words: str, prefix: str) -> Iterator[str]:
    """Remove the keys of a mapping that are not among some words. Yield them, each after the prefix."""
    if not isinstance(block, dict):
        return
    for key in sorted(block.keys() - allowed_words.split(), key=str):
        del block[key]
        yield f"{prefix}{key}"


def _drop_ip_families(documents: Sequence[Document]) -> Iterator[str]:
    """Let each Service that requires IPv6 have the cluster's own family. Yield their names."""
    for service in filter(is_service, documents):
        spec = service.get("spec") or {}
        if "IPv6" in (spec.get("ipFamilies") or ()) or spec.get("ipFamilyPolicy") == "RequireDualStack":
            spec.pop("ipFamilies", None)
            spec.pop("ipFamilyPolicy", None)
            yield service["metadata"]["name"]


def _fill_variables(documents: Sequence[Document], namespace: str, programs: Collection[str]) -> Iterator[str]:
    """Give a value to each variable with a placeholder, or from an object that nothing creates. Yield their names."""
    provided = {(document["kind"], document["metadata"]["name"]) for document in documents}
    for document in documents:
        if document["kind"] == "Certificate":
            provided.add(("Secret", document["spec"].get("secretName")))
    for workload_container in all_containers(documents):
        workload_namespace, workload_name = namespace_and_name(workload_container.workload, namespace)
        if workload_name not in programs:
            continue
        for variable in workload_container.container.get("env") or ():
            if _required_objects(variable) - provided or _PLACEHOLDER.fullmatch(str(variable.get("value"))):
                variable.pop("valueFrom", None)
                variable["value"] = invented_value(variable["name"], workload_namespace)
                yield variable["name"]


def _required_objects(variable: Document) -> set[tuple[str, str | None]]:
    """Return the kinds and names of the objects without which a variable has no value."""
    source = variable.get("valueFrom") or {}
    references = {"Secret": source.get("secretKeyRef"), "ConfigMap": source.get("configMapKeyRef")}
    return {(kind, ref.get("name")) for kind, ref in references.items() if ref and not ref.get("optional")}
