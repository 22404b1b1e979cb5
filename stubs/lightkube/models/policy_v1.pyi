# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
import lightkube.models.util_intstr as util_intstr
class Eviction(Model, kw_only=True):
    apiVersion: str | None = None
    deleteOptions: meta_v1.DeleteOptions | None = None
    kind: str | None = None
    metadata: meta_v1.ObjectMeta | None = None
class PodDisruptionBudget(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    spec: PodDisruptionBudgetSpec
    status: PodDisruptionBudgetStatus | None = None
class PodDisruptionBudgetList(Model, kw_only=True):
    items: list[PodDisruptionBudget]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class PodDisruptionBudgetSpec(Model, kw_only=True):
    maxUnavailable: util_intstr.IntOrString | None = None
    minAvailable: util_intstr.IntOrString | None = None
    selector: meta_v1.LabelSelector | None = None
    unhealthyPodEvictionPolicy: str | None = None
class PodDisruptionBudgetStatus(Model, kw_only=True):
    conditions: list[meta_v1.Condition] | None = None
    currentHealthy: int | None = None
    desiredHealthy: int | None = None
    disruptedPods: dict[str, Any] | None = None
    disruptionsAllowed: int | None = None
    expectedPods: int | None = None
    observedGeneration: int | None = None
