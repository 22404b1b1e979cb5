"""RuntimeClass: a named container runtime configuration. Defines its validation and table columns."""

from minik8s.api import node_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors
from minik8s.api.validation_causes import duplicate
from minik8s.control.apiserver.bodies.validation_causes import validate_immutable, validate_required_text
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.nodelabels import DEPRECATED
from minik8s.control.apiserver.rules.objectmeta import validate_labels
from minik8s.control.apiserver.rules.resource_requirements import validate_resources
from minik8s.control.apiserver.rules.toleration import validate_tolerations
from minik8s.control.apiserver.table_columns import AGE, NAME, Column


def _validate(runtimeclass: Document) -> list[Cause]:
    causes = validate_required_text("handler", runtimeclass.get("handler", ""), dns_label_errors)
    if "overhead" in runtimeclass:
        causes += validate_resources({"limits": runtimeclass["overhead"].get("podFixed", {})}, "overhead")
    scheduling = runtimeclass.get("scheduling", {})
    causes += validate_labels(scheduling.get("nodeSelector", {}), "scheduling.nodeSelector")
    tolerations = scheduling.get("tolerations", [])
    path = "scheduling.tolerations"
    causes += validate_tolerations(tolerations, path)
    earlier_identities = set()
    for index, toleration in enumerate(tolerations):
        identity = tuple(toleration.get(field, "") for field in ("key", "operator", "value", "effect"))
        if identity in earlier_identities:
            causes.append(duplicate(f"{path}[{index}]", toleration))
        earlier_identities.add(identity)
    return causes


def _collect_warnings(runtimeclass: Document, old: Document | None) -> list[str]:
    labels = runtimeclass.get("scheduling", {}).get("nodeSelector", {})
    return [f"scheduling.nodeSelector: {DEPRECATED[label]}" for label in labels if label in DEPRECATED]


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return validate_immutable("handler", new.get("handler", ""), old.get("handler", ""))


RUNTIMECLASSES = Resource(
    node_v1.RUNTIMECLASSES,
    needs_revision=True,
    columns=(NAME, Column("Handler", description="What the container runtime calls it."), AGE),
    cells=lambda runtimeclass, now_s: [runtimeclass.get("handler", "")],
    validate=_validate,
    warn=_collect_warnings,
    validate_update=_validate_update,
    has_generation=False,
    allows_create_on_update=True,
)
