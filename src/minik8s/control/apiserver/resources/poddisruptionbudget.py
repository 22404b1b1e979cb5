"""PodDisruptionBudget: limits how many pods of a set can be evicted at the same time.

Defines its defaults, validation and table columns.
"""

from typing import Any

from minik8s.api import policy_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.bodies.validation_causes import validate_one_of
from minik8s.control.apiserver.resource import Resource, default_empty_spec
from minik8s.control.apiserver.rules.conditions import validate_conditions
from minik8s.control.apiserver.rules.int_or_percent import validate_int_or_percent
from minik8s.control.apiserver.rules.labelselector import validate_label_selector
from minik8s.control.apiserver.rules.replicastatus import validate_counts
from minik8s.control.apiserver.rules.status import make_count_defaulting_hook
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

_COUNTS = ("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods")
_POLICIES = ("AlwaysAllow", "IfHealthyBudget")


def _validate(budget: Document) -> list[Cause]:
    spec = budget["spec"]
    causes = []
    if "minAvailable" in spec and "maxUnavailable" in spec:
        causes.append(invalid("spec", spec, "minAvailable and maxUnavailable cannot be both set"))
    for field in ("minAvailable", "maxUnavailable"):
        if field in spec:
            causes += validate_int_or_percent(spec[field], f"spec.{field}", limit=100)
    if "selector" in spec:
        causes += validate_label_selector(spec["selector"], "spec.selector")
    if "unhealthyPodEvictionPolicy" in spec:
        causes += validate_one_of("spec.unhealthyPodEvictionPolicy", spec["unhealthyPodEvictionPolicy"], _POLICIES)
    return causes


def _validate_status(new: Document, old: Document) -> list[Cause]:
    status = new.get("status", {})
    return validate_conditions(status.get("conditions", ()), "status.conditions") + validate_counts(status, _COUNTS)


def _table_cells(budget: Document, now_s: float) -> list[Any]:
    spec = budget.get("spec", {})
    return [
        str(spec.get("minAvailable", "N/A")),
        str(spec.get("maxUnavailable", "N/A")),
        budget.get("status", {}).get("disruptionsAllowed", 0),
    ]


PODDISRUPTIONBUDGETS = Resource(
    policy_v1.PODDISRUPTIONBUDGETS,
    needs_revision=True,
    short_names=("pdb",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Min Available", description="How many must be up."),
        Column("Max Unavailable", description="How many may be down."),
        Column("Allowed Disruptions", "integer", description="How many may be taken down now."),
        AGE,
    ),
    cells=_table_cells,
    default=default_empty_spec,
    first_status=dict.fromkeys(_COUNTS, 0),
    validate=_validate,
    default_status=make_count_defaulting_hook(*_COUNTS),
    validate_status=_validate_status,
)
