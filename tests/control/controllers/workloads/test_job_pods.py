"""What a Job makes of a pod that failed."""

import pytest

from tests.control.controllers.factories import job_pod
from tests.control.controllers.jobs import conditions, decide


def test_failed_pod_is_replaced_after_an_exponential_backoff():
    assert decide([job_pod("a", "Failed", ended_s=-4)]).again_s == 6
    assert decide([job_pod("a", "Failed", ended_s=-4)]).create == []
    assert decide([job_pod("a", "Failed", ended_s=-10)]).create == [""]
    twice = [job_pod("a", "Failed", ended_s=-40), job_pod("b", "Failed", ended_s=-10)]
    assert decide(twice).again_s == 10
    after_success = [job_pod("a", "Failed", ended_s=-9), job_pod("b", "Succeeded", ended_s=-5)]
    assert decide(after_success, completions=2).create == [""]


@pytest.mark.parametrize(
    ("rule", "outcome"),
    [
        ({"action": "FailJob", "onExitCodes": {"operator": "In", "values": [3]}}, "PodFailurePolicy"),
        ({"action": "Ignore", "onExitCodes": {"operator": "In", "values": [3]}}, None),
        ({"action": "Ignore", "onExitCodes": {"operator": "NotIn", "values": [3]}}, "BackoffLimitExceeded"),
        ({"action": "Count", "onExitCodes": {"operator": "In", "values": [3]}}, "BackoffLimitExceeded"),
        ({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}, "BackoffLimitExceeded"),
    ],
)
def test_pod_failure_policy_matches_exit_codes_and_pod_conditions(rule, outcome):
    pods = [job_pod("a", "Failed", exit_code=3)]
    decided = decide(pods, backoffLimit=0, podFailurePolicy={"rules": [rule]})
    assert [reason for _, reason in conditions(decided)] == ([outcome] if outcome else [])
    if outcome == "PodFailurePolicy":
        why = "Container c for pod d/a failed with exit code 3 matching FailJob rule at index 0"
        assert decided.status["conditions"][0]["message"] == why
