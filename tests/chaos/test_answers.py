"""Which requests to a Service count against it."""

import pytest

from tests.chaos.answers import Absence, Answers, Asked, judge

AWAY = [Absence("a", 10, 11, 20)]


@pytest.mark.parametrize(
    ("machine", "begin_s", "is_connected", "counted"),
    [
        pytest.param("b", 12, False, "unanswered", id="nobody accepts"),
        pytest.param("b", 12, True, "unanswered", id="accepted since, and not answered"),
        pytest.param("b", 10.5, False, "unanswered", id="not accepted when a machine went"),
        pytest.param("b", 10.5, True, "cut_short", id="under way when a machine went"),
        pytest.param("a", 12, False, "asked_on_lost_machines", id="asked by a machine that is away"),
        pytest.param("a", 21, False, "unanswered", id="asked by one that is back"),
    ],
)
def test_unanswered_requests_are_classified_by_outcome(machine, begin_s, is_connected, counted):
    found = judge([Asked(machine, begin_s, begin_s + 5, is_connected, is_answered=False)], AWAY)
    counts = {name: getattr(found, name) for name in ("unanswered", "cut_short", "asked_on_lost_machines")}
    assert counts == {name: int(name == counted) for name in counts}


def test_outage_is_the_time_in_which_no_client_gets_a_response():
    requests = [Asked("b", 1, 2, True, True), Asked("c", 1, 5, True, True), Asked("b", 2, 9, True, True)]
    assert judge(requests, []) == Answers(3, (), 0, slowest_s=7, silence_s=4, asked_on_lost_machines=0)


def test_service_availability_summary_has_request_counts_and_rounded_latency():
    report = judge([Asked("b", 1, 2.3456, True, True)], []).as_json()
    assert (report["asked"], report["unanswered"], report["slowest_s"]) == (1, 0, 1.35)
