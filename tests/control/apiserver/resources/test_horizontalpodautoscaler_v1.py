"""Autoscalers of the first version have one utilization of CPU."""

import copy
import json

from minik8s.control.apiserver.resources.horizontalpodautoscaler_v1 import from_v2, to_v2
from tests.control.apiserver.resources.kinds import AUTOSCALER

CPU = {"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 80}}}


def test_hpa_v1_has_cpu_utilization_as_a_field_and_other_metrics_in_an_annotation():
    other = {"type": "Pods", "pods": {"metric": {"name": "m"}, "target": {"type": "Value", "averageValue": "1"}}}
    document = copy.deepcopy(AUTOSCALER)
    document["spec"] |= {"metrics": [CPU, other], "behavior": {"scaleDown": {"selectPolicy": "Max"}}}
    shown = from_v2(document)
    assert shown["spec"]["targetCPUUtilizationPercentage"] == 80
    assert json.loads(shown["metadata"]["annotations"]["autoscaling.alpha.kubernetes.io/metrics"]) == [other]
    assert to_v2(shown)["spec"] == document["spec"]
    assert "annotations" not in to_v2(shown)["metadata"]
