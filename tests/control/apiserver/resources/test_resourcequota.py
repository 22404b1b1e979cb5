"""ResourceQuotas: what can be counted, and in which scopes."""

import pytest

from tests.control.apiserver.resources.kinds import validation_errors
from tests.control.apiserver.seeds import seed


def quota(**spec):
    return {"metadata": {"name": "x"}, "spec": spec}


def selecting(name, operator, *values):
    return quota(scopeSelector={"matchExpressions": [{"scopeName": name, "operator": operator, "values": [*values]}]})


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            seed("ResourceQuota", hard={"pods": "-1"}),
            ['spec.hard[pods]: Invalid value: "-1": must be greater than or equal to 0'],
        ),
        (quota(hard={"pods": "1", "requests.x.io/gpu": "1", "count/pods": "1", "hugepages-2Mi": "1"}), []),
        (
            quota(hard={"podz": "1", "storage": "1"}),
            [
                'spec.hard[podz]: Invalid value: "podz": must be a standard resource type or fully qualified',
                'spec.hard[podz]: Invalid value: "podz": must be a standard resource for quota',
                'spec.hard[storage]: Invalid value: "storage": must be a standard resource for quota',
            ],
        ),
        (
            quota(hard={"pods": "1500m", "cpu": "-1"}),
            [
                'spec.hard[pods]: Invalid value: "1500m": must be an integer',
                'spec.hard[cpu]: Invalid value: "-1": must be greater than or equal to 0',
            ],
        ),
        (
            quota(hard={"cpu": "1"}, scopes=["BestEffort", "NotBestEffort", "Often"]),
            [
                'spec.scopes: Invalid value: ["BestEffort","NotBestEffort","Often"]: unsupported scope '
                "applied to resource",
                'spec.scopes: Invalid value: ["BestEffort","NotBestEffort","Often"]: unsupported scope',
                'spec.scopes: Invalid value: ["BestEffort","NotBestEffort","Often"]: conflicting scopes',
            ],
        ),
        (
            selecting("PriorityClass", "In"),
            [
                "spec.scopeSelector.matchExpressions.values: Required value: must be at least one "
                "value when `operator` is 'In' or 'NotIn' for scope selector"
            ],
        ),
        (
            selecting("Terminating", "In", "a"),
            [
                "spec.scopeSelector.matchExpressions.operator: Invalid value: \"In\": must be 'Exists' "
                "when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, "
                "ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or "
                "ResourceQuotaScopeCrossNamespacePodAffinity"
            ],
        ),
        (
            selecting("PriorityClass", "Exists", "a"),
            [
                'spec.scopeSelector.matchExpressions.values: Invalid value: ["a"]: must be no value '
                "when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
            ],
        ),
        (
            selecting("Often", "Is"),
            [
                'spec.scopeSelector.matchExpressions.scopeName: Invalid value: "Often": unsupported scope',
                'spec.scopeSelector.matchExpressions.operator: Invalid value: "Is": not a valid selector operator',
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("ResourceQuota", document) == expected
