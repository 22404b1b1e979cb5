"""Deployment: runs replicas of a pod template, and replaces them gradually when the template changes.

`DEPLOYMENTS`, at the end, has all that the API server knows about the kind. The functions above it are its hooks.
"""

from typing import Any

from minik8s.api import apps_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid, not_supported
from minik8s.control.apiserver.bodies.validation_causes import validate_non_negative
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.int_or_percent import is_zero, validate_int_or_percent
from minik8s.control.apiserver.rules.podtemplate import default_template, validate_selector_unchanged, validate_workload
from minik8s.control.apiserver.rules.podwarnings import make_template_warnings_hook
from minik8s.control.apiserver.rules.replicastatus import replica_status_validator
from minik8s.control.apiserver.table_columns import AGE, NAME, SELECTOR, Column, template_columns

_validate_status = replica_status_validator(
    counts=(
        "observedGeneration",
        "replicas",
        "updatedReplicas",
        "readyReplicas",
        "availableReplicas",
        "unavailableReplicas",
        "terminatingReplicas",
        "collisionCount",
    ),
    within=("updatedReplicas", "readyReplicas", "availableReplicas"),
)


def _set_defaults(deployment: Document) -> None:
    spec = deployment.setdefault("spec", {})
    default_template(spec)
    spec.setdefault("replicas", 1)
    spec.setdefault("revisionHistoryLimit", 10)
    spec.setdefault("progressDeadlineSeconds", 600)
    strategy = spec.setdefault("strategy", {})
    strategy["type"] = strategy.get("type") or "RollingUpdate"
    if strategy["type"] == "RollingUpdate":
        rolling_update = strategy.setdefault("rollingUpdate", {})
        rolling_update.setdefault("maxUnavailable", "25%")
        rolling_update.setdefault("maxSurge", "25%")


def _validate(deployment: Document) -> list[Cause]:
    spec = deployment["spec"]
    causes = validate_workload(spec)
    causes += _validate_strategy(spec["strategy"], "spec.strategy")
    causes += validate_non_negative("spec.revisionHistoryLimit", spec["revisionHistoryLimit"])
    deadline = spec["progressDeadlineSeconds"]
    causes += validate_non_negative("spec.progressDeadlineSeconds", deadline)
    if deadline <= spec.get("minReadySeconds", 0):
        causes.append(invalid("spec.progressDeadlineSeconds", deadline, "must be greater than minReadySeconds"))
    return causes


def _validate_strategy(strategy: Document, path: str) -> list[Cause]:
    if strategy["type"] == "Recreate":
        why = "may not be specified when strategy `type` is 'Recreate'"
        return [forbidden(f"{path}.rollingUpdate", why)] if "rollingUpdate" in strategy else []
    if strategy["type"] != "RollingUpdate":
        return [not_supported(path, strategy, ("Recreate", "RollingUpdate"))]
    return _validate_rolling_update(strategy["rollingUpdate"], f"{path}.rollingUpdate")


def _validate_rolling_update(rolling_update: Document, path: str) -> list[Cause]:
    max_unavailable = rolling_update["maxUnavailable"]
    max_surge = rolling_update["maxSurge"]
    causes = validate_int_or_percent(max_unavailable, f"{path}.maxUnavailable", limit=100)
    causes += validate_int_or_percent(max_surge, f"{path}.maxSurge")
    if is_zero(max_unavailable) and is_zero(max_surge):
        # No pod could ever be replaced.
        why = "may not be 0 when `maxSurge` is 0"
        causes.append(invalid(f"{path}.maxUnavailable", max_unavailable, why))
    return causes


def _prepare_for_update(new: Document, old: Document) -> None:
    # As upstream: annotations are copied to the ReplicaSets, so a change of them increments the generation.
    if new["metadata"].get("annotations", {}) != old["metadata"].get("annotations", {}):
        new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1


def _table_cells(deployment: Document, now_s: float) -> list[Any]:
    spec = deployment.get("spec", {})
    status = deployment.get("status", {})
    return [
        f"{status.get('readyReplicas', 0)}/{spec.get('replicas', 0)}",
        status.get("updatedReplicas", 0),
        status.get("availableReplicas", 0),
    ]


DEPLOYMENTS = Resource(
    apps_v1.DEPLOYMENTS,
    short_names=("deploy",),
    categories=("all",),
    subresources=("scale", "status"),
    columns=(
        NAME,
        Column("Ready", description="Ready pods of wanted ones."),
        Column("Up-to-date", description="Pods of the newest template."),
        Column("Available", description="Pods ready for long enough."),
        AGE,
        *template_columns("spec", "template"),
        SELECTOR,
    ),
    cells=_table_cells,
    default=_set_defaults,
    on_update=_prepare_for_update,
    validate=_validate,
    validate_update=validate_selector_unchanged,
    warn=make_template_warnings_hook("spec", "template"),
    validate_status=_validate_status,
    validates_only_spec=True,
    kept_by_status=("labels",),
)
