"""Quotas, ranges and budgets, as kubectl shows them."""

from minik8s.kubectl.describers.limits import disruptionbudget, limitrange, quota
from tests.kubectl.describers.pages import described

START = ["Name:       a", "Namespace:  n"]


def test_describe_resource_quota_shows_used_and_hard_amounts():
    status = {"hard": {"pods": "2", "cpu": "1"}, "used": {"pods": "1"}}
    assert described(quota, {"spec": {}, "status": status}) == [
        *START,
        "Resource    Used  Hard",
        "--------    ----  ----",
        "cpu         0     1",
        "pods        1     2",
    ]


def test_a_limit_range_has_a_line_for_each_resource():
    limit = {"type": "Container", "default": {"cpu": "1"}, "max": {"cpu": "2", "memory": "1Gi"}}
    assert described(limitrange, {"spec": {"limits": [limit]}}) == [
        *START,
        "Type        Resource  Min  Max  Default Request  Default Limit  Max Limit/Request Ratio",
        "----        --------  ---  ---  ---------------  -------------  -----------------------",
        "Container   cpu       -    2    -                1              -",
        "Container   memory    -    1Gi  -                -              -",
    ]


def test_describe_pod_disruption_budget_shows_allowed_disruptions():
    spec = {"maxUnavailable": "50%", "selector": {}}
    assert described(disruptionbudget, {"spec": spec, "status": {"disruptionsAllowed": 1}})[2:6] == [
        "Max unavailable:  50%",
        "Selector:         <none>",
        "Status:",
        "    Allowed disruptions:  1",
    ]
