"""Validation of custom objects: schema, embedded objects, list types and CEL validation rules. Pure.

Runs for every write of a custom object. As k8s.io/apiextensions-apiserver/pkg/registry/customresource: CEL rules are
not evaluated if the object does not match its schema, and the error says so. An update is not rejected for errors in
values that it does not change (ratcheting).
"""

import json
from collections.abc import Sequence
from functools import partial
from typing import Any

import msgspec

from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_1035_label_errors, label_key_errors, parse_api_group
from minik8s.control.apiserver.bodies.background_processing import run_in_thread_if_large
from minik8s.control.apiserver.bodies.validation_causes import invalid, required
from minik8s.control.apiserver.cel.background_evaluation import evaluate_in_thread_if_slow
from minik8s.control.apiserver.cel.errors import REQUEST_COST_MAX, CelError, CostBudget
from minik8s.control.apiserver.extensions.subresources import replicas_errors
from minik8s.control.apiserver.resource import Document
from minik8s.control.apiserver.rules.objectmeta import STANDARD_FINALIZERS, validate_metadata
from minik8s.control.apiserver.schemas import cel_rule_evaluation, validation
from minik8s.control.apiserver.schemas.structural import SchemaNode
from minik8s.control.apiserver.schemas.validation import ABSENT
from minik8s.kit.data.json_tree import is_same_json

_encode = msgspec.json.Encoder().encode
_BLOCKING = frozenset(
    ["FieldValueRequired", "FieldValueNotSupported", "FieldValueTooLong", "FieldValueTooMany", "FieldValueTypeInvalid"]
)
_NOT_CHECKED = Cause(
    "FieldValueInvalid",
    "Invalid value: null: some validation rules were not checked because the object was invalid; "
    "correct the existing errors to complete validation",
    "<nil>",
)


class CustomObjectValidator:
    """Validates custom objects against the schema of one version.

    CEL rules are compiled on first use, not at startup.
    """

    def __init__(self, node: SchemaNode, scale: Document | None = None) -> None:
        """`scale` has the paths of the scale subresource, if there is one."""
        self._node = node
        self._scale = scale
        self._has_rules = any(each.rules for each in node.walk_nodes())
        self._place: cel_rule_evaluation.CompiledRules | None = None

    async def validation_errors(
        self, document: Document, old: Document | None, others: Sequence[Cause] = ()
    ) -> list[Cause]:
        """Returns the errors in a document that replaces `old`. `others` are the errors in its metadata."""
        causes = await run_in_thread_if_large(None, len(_encode(document)), partial(self._schema_errors, document, old))
        if not self._has_rules:
            return causes
        if any(cause.reason in _BLOCKING for cause in (*others, *causes)):
            return [*causes, _NOT_CHECKED]
        return causes + await self._cel_rule_errors(document, old)

    def _schema_errors(self, document: Document, old: Document | None) -> list[Cause]:
        """Returns the errors in a document, apart from those of CEL rules."""
        causes = validation.validate(document, self._node, old=ABSENT if old is None else old)
        if self._scale is not None:
            causes += replicas_errors(document, old, self._scale)
        causes += _embedded_object_errors(document, self._node, "", old)
        lists = validation.validate_list_item_uniqueness(document, self._node)
        if lists and old is not None and validation.validate_list_item_uniqueness(old, self._node):
            lists = []
        return causes + lists

    async def _cel_rule_errors(self, document: Document, old: Document | None) -> list[Cause]:
        if self._place is None:
            try:
                self._place = cel_rule_evaluation.compile_rules(self._node)
            except CelError as error:
                return [Cause("FieldValueInvalid", f"Invalid value: rule compile error: {error.message}", "<nil>")]
        if (place := self._place) is None:
            return []
        budget = CostBudget(REQUEST_COST_MAX)
        return await evaluate_in_thread_if_slow(
            budget, lambda: cel_rule_evaluation.evaluate_rules(place, document, old, budget, has_old=old is not None)
        )


def finalizer_warnings(document: Document, old: Document | None) -> list[str]:
    """Returns warnings for the client: new finalizers without a domain may conflict with those of other programs."""
    before = old["metadata"].get("finalizers") or () if old else ()
    added = sorted(set(document["metadata"].get("finalizers") or ()) - set(before))
    return [f"metadata.finalizers: {json.dumps(name)}: {why}" for name in added for why in _finalizer_errors(name)]


def _finalizer_errors(name: str) -> list[str]:
    errors = label_key_errors(name)
    if "/" not in name and name not in STANDARD_FINALIZERS:
        what = "finalizer name including a path (/)" if "." in name else "finalizer name"
        errors = [
            *errors,
            f"prefer a domain-qualified {what} to avoid accidental conflicts with other finalizer writers",
        ]
    return errors


def _type_meta_errors(value: Document, path: str) -> list[Cause]:
    causes = [required(f"{path}.{name}") for name in ("apiVersion", "kind") if name not in value]
    for name, errors in (("apiVersion", _api_version_error), ("kind", _kind_error)):
        if name not in value:
            continue
        if not isinstance(text := value[name], str):
            causes.append(invalid(f"{path}.{name}", text, "must be a string"))
        elif why := errors(text) if text else "must not be empty":
            causes.append(invalid(f"{path}.{name}", text, why))
    return causes


def _api_version_error(api_version: str) -> str:
    try:
        parse_api_group(api_version)
    except ValueError as error:
        return str(error)
    return ""


def _kind_error(kind: str) -> str:
    errors = dns_1035_label_errors(kind.lower())
    return f"may have mixed case, but should otherwise match: {','.join(errors)}" if errors else ""


def _embedded_object_errors(value: Any, node: SchemaNode, path: str, old: Any) -> list[Cause]:
    """Returns errors in embedded objects: each needs apiVersion, kind and valid metadata.

    Unchanged objects are skipped.
    """
    causes: list[Cause] = []
    if not node.holds_resources or (old is not None and is_same_json(value, old)):
        return causes
    if isinstance(value, dict):
        if node.is_resource:
            causes += _type_meta_errors(value, path)
            if isinstance(metadata := value.get("metadata"), dict):
                causes += validate_metadata(metadata, f"{path}.metadata", is_builtin=False)
        for name, item in value.items():
            if (child := node.child(name)) is not None:
                before = old.get(name) if isinstance(old, dict) else None
                causes += _embedded_object_errors(item, child, f"{path}.{name}" if path else name, before)
    elif isinstance(value, list) and node.items is not None:
        for index, item in enumerate(value):
            causes += _embedded_object_errors(item, node.items, f"{path}[{index}]", None)
    return causes
