"""LimitRanges: smallest, default and largest in order."""

import pytest

from tests.control.apiserver.resources.kinds import KINDS, NAME, created, validation_errors
from tests.control.apiserver.seeds import seed


def limits(kind, **parts):
    return {"metadata": {"name": "x"}, "spec": {"limits": [{"type": kind, **parts}]}}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            seed("LimitRange", limits=[{"type": "Pod", "min": {"cpu": "2"}, "max": {"cpu": "1"}}]),
            ['spec.limits[0].min[cpu]: Invalid value: "2": min value 2 is greater than max value 1'],
        ),
        (limits("Container", min={"cpu": "1"}, max={"cpu": "2"}), []),
        (
            limits("Containr", max={"cpu": "1"}),
            ['spec.limits[0].type: Invalid value: "Containr": must be a standard limit type or fully qualified'],
        ),
        (
            limits("Pod", max={"cpuu": "1"}, default={"cpu": "1"}),
            [
                "spec.limits[0].default: Forbidden: may not be specified when `type` is 'Pod'",
                'spec.limits[0].max[cpuu]: Invalid value: "cpuu": must be a standard resource type or fully qualified',
                'spec.limits[0].max[cpuu]: Invalid value: "cpuu": must be a standard resource for containers',
            ],
        ),
        (
            limits("PersistentVolumeClaim", max={"cpu": "1"}),
            [
                "spec.limits[0].limits: Required value: either minimum or maximum storage value is "
                "required, but neither was provided"
            ],
        ),
        (
            limits("Container", min={"cpu": "2"}, max={"cpu": "1"}, default={"cpu": "3"}, defaultRequest={"cpu": "4"}),
            [
                'spec.limits[0].min[cpu]: Invalid value: "2": min value 2 is greater than max value 1',
                'spec.limits[0].defaultRequest[cpu]: Invalid value: "4": default request value 4 is '
                "greater than max value 1",
                'spec.limits[0].defaultRequest[cpu]: Invalid value: "4": default request value 4 is '
                "greater than default limit value 3",
                'spec.limits[0].default[cpu]: Invalid value: "1": default value 3 is greater than max value 1',
            ],
        ),
        (
            limits("Container", min={"cpu": "1"}, max={"cpu": "2"}, maxLimitRequestRatio={"cpu": "3"}),
            [
                'spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: "3": ratio 3 is greater than '
                "max/min = 2.000000"
            ],
        ),
        (
            limits("Container", default={"x.io/gpu": "2"}, defaultRequest={"x.io/gpu": "1"}),
            [
                'spec.limits[0].defaultRequest[x.io/gpu]: Invalid value: "1": default value 2 must '
                "equal to defaultRequest value 1 in x.io/gpu"
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("LimitRange", document) == expected


def test_default_limits_come_from_the_maximum():
    limits = created("LimitRange", {"metadata": NAME, "spec": {"limits": [{"type": "Container", "max": {"cpu": "1"}}]}})
    assert limits["spec"]["limits"][0] == {
        "type": "Container",
        "max": {"cpu": "1"},
        "default": {"cpu": "1"},
        "defaultRequest": {"cpu": "1"},
    }


def test_unnamed_limit_range_is_named_by_its_uid():
    limits = {"metadata": {"uid": "0-1"}}
    KINDS["LimitRange"].prepare_create(limits)
    assert limits["metadata"]["name"] == "0-1"
