"""PriorityClass: a named scheduling priority of pods. Defines its defaults, validation and table columns."""

from typing import Any

from minik8s.api import scheduling_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, required
from minik8s.control.apiserver.bodies.validation_causes import validate_immutable, validate_one_of
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

# As kube-apiserver: the two built-in classes.
SYSTEM_CLASSES = {"system-cluster-critical": 2_000_000_000, "system-node-critical": 2_000_001_000}
VALUE_MAX = 1_000_000_000  # the highest priority of user-defined classes
_SYSTEM_PREFIX = "system-"


def _set_defaults(priorityclass: Document) -> None:
    priorityclass.setdefault("value", 0)
    priorityclass.setdefault("preemptionPolicy", "PreemptLowerPriority")


def _validate(priorityclass: Document) -> list[Cause]:
    name = priorityclass["metadata"].get("name", "")
    value = priorityclass["value"]
    causes = []
    if name.startswith(_SYSTEM_PREFIX):
        if SYSTEM_CLASSES.get(name) != value or priorityclass.get("globalDefault"):
            why = f"priority class names with '{_SYSTEM_PREFIX}' prefix are reserved for system use only. error: "
            causes.append(forbidden("metadata.name", why + f"{name} is not a known system priority class"))
    elif value > VALUE_MAX:
        causes.append(forbidden("value", f"maximum allowed value of a user defined priority is {VALUE_MAX}"))
    if not (policy := priorityclass["preemptionPolicy"]):
        return [*causes, required("preemptionPolicy")]
    return causes + validate_one_of("preemptionPolicy", policy, ("PreemptLowerPriority", "Never"))


def _validate_update(new: Document, old: Document) -> list[Cause]:
    causes = [] if new["value"] == old.get("value", 0) else [forbidden("value", "may not be changed in an update.")]
    return causes + validate_immutable("preemptionPolicy", new["preemptionPolicy"], old.get("preemptionPolicy"))


def _table_cells(priorityclass: Document, now_s: float) -> list[Any]:
    return [
        priorityclass.get("value", 0),
        bool(priorityclass.get("globalDefault")),
        priorityclass.get("preemptionPolicy", ""),
    ]


PRIORITYCLASSES = Resource(
    scheduling_v1.PRIORITYCLASSES,
    short_names=("pc",),
    columns=(
        NAME,
        Column("Value", "integer", description="The higher, the more important."),
        Column("Global-Default", "boolean", description="Whether pods have it that name none."),
        AGE,
        Column("PreemptionPolicy", description="Whether its pods may take the place of others."),
    ),
    cells=_table_cells,
    default=_set_defaults,
    validate=_validate,
    validate_update=_validate_update,
    undeletable=dict.fromkeys(SYSTEM_CLASSES, "this is a system priority class and cannot be deleted"),
    increments_generation=False,
)
