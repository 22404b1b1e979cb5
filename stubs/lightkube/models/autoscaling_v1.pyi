# Written by scripts/gen-stubs. Do not edit.
import builtins
from datetime import datetime
from typing import Any, TypeAlias
from lightkube.models import Model
import lightkube.models.meta_v1 as meta_v1
class CrossVersionObjectReference(Model, kw_only=True):
    kind: str
    name: str
    apiVersion: str | None = None
class HorizontalPodAutoscaler(Model, kw_only=True):
    spec: HorizontalPodAutoscalerSpec
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.NamespacedMeta
    status: HorizontalPodAutoscalerStatus | None = None
class HorizontalPodAutoscalerList(Model, kw_only=True):
    items: list[HorizontalPodAutoscaler]
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ListMeta | None = None
class HorizontalPodAutoscalerSpec(Model, kw_only=True):
    maxReplicas: int
    scaleTargetRef: CrossVersionObjectReference
    minReplicas: int | None = None
    targetCPUUtilizationPercentage: int | None = None
class HorizontalPodAutoscalerStatus(Model, kw_only=True):
    currentReplicas: int
    desiredReplicas: int
    currentCPUUtilizationPercentage: int | None = None
    lastScaleTime: meta_v1.Time | None = None
    observedGeneration: int | None = None
class Scale(Model, kw_only=True):
    apiVersion: str | None = None
    kind: str | None = None
    metadata: meta_v1.ObjectMeta | None = None
    spec: ScaleSpec | None = None
    status: ScaleStatus | None = None
class ScaleSpec(Model, kw_only=True):
    replicas: int | None = None
class ScaleStatus(Model, kw_only=True):
    replicas: int
    selector: str | None = None
