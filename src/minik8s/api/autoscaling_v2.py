"""The API group autoscaling/v2 (HorizontalPodAutoscalers): typed models, and the Kind of the resource."""

from lightkube.models.autoscaling_v2 import *  # noqa: F403
from lightkube.models.autoscaling_v2 import (
    HorizontalPodAutoscaler,
)

from minik8s.api.kind import Kind

HORIZONTALPODAUTOSCALERS = Kind(HorizontalPodAutoscaler, "autoscaling", "v2", "horizontalpodautoscalers")
