"""ReplicationController: the predecessor of ReplicaSets. Defines its defaults, validation and table columns."""

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import validate_non_negative
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.resources.replicaset import COLUMNS, PARTS, replica_table_cells
from minik8s.control.apiserver.rules.podtemplate import (
    default_template,
    validate_restart_policy_always,
    validate_template,
)
from minik8s.control.apiserver.rules.podwarnings import make_template_warnings_hook
from minik8s.control.apiserver.rules.replicastatus import replica_status_validator
from minik8s.control.apiserver.table_columns import LABELS_SELECTOR

_validate_status = replica_status_validator(counts=("replicas", *PARTS, "observedGeneration"), within=PARTS)


def _set_defaults(controller: Document) -> None:
    spec = controller.setdefault("spec", {})
    spec.setdefault("replicas", 1)
    if "template" not in spec:
        return
    default_template(spec)
    if labels := spec["template"]["metadata"].get("labels"):
        if not spec.get("selector"):
            spec["selector"] = dict(labels)
        if not controller["metadata"].get("labels"):
            controller["metadata"]["labels"] = dict(labels)


def _validate(controller: Document) -> list[Cause]:
    spec = controller["spec"]
    selector = spec.get("selector", {})
    template = spec.get("template")
    causes = validate_non_negative("spec.minReadySeconds", spec.get("minReadySeconds", 0))
    if not selector:
        causes.append(required("spec.selector"))
    causes += validate_non_negative("spec.replicas", spec["replicas"])
    if template is None:
        return [*causes, required("spec.template")]
    labels = template["metadata"].get("labels", {})
    if not selector.items() <= labels.items():
        why = "`selector` does not match template `labels`"
        causes.append(invalid("spec.template.metadata.labels", labels or None, why))
    causes += validate_template(template, "spec.template")
    causes += validate_restart_policy_always(template["spec"], "spec.template.spec", owner="ReplicationController")
    return causes


def _selectable_fields(controller: Document) -> dict[str, str]:
    return {"status.replicas": str(controller.get("status", {}).get("replicas", 0))}


REPLICATIONCONTROLLERS = Resource(
    core_v1.REPLICATIONCONTROLLERS,
    storage_prefix="controllers",
    short_names=("rc",),
    categories=("all",),
    subresources=("scale", "status"),
    columns=(
        *COLUMNS,
        LABELS_SELECTOR,
    ),
    cells=replica_table_cells,
    default=_set_defaults,
    first_status={"replicas": 0},
    validate=_validate,
    warn=make_template_warnings_hook("spec", "template"),
    validate_status=_validate_status,
    fields=_selectable_fields,
    orphans_by_default=True,
)
