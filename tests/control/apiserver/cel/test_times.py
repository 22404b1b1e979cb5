"""Moments and time spans."""

import pytest

from minik8s.control.apiserver.cel.values import CelDuration, Timestamp
from tests.control.apiserver.cel.evaluation import evaluate, failure, holds

TRUE = r"""
type(timestamp('2020-01-01T00:00:00Z')) == google.protobuf.Timestamp
string(1u) == '1' && string(true) == 'true' && string(2.0) == '2' && int(timestamp(5)) == 5
duration('1h30m') == duration('90m') && string(duration('1h30m')) == '5400s' && duration('1.5s') > duration('1s')
timestamp('2020-01-01T00:00:00Z') + duration('24h') == timestamp('2020-01-02T00:00:00Z')
timestamp('2020-02-03T04:05:06.789Z').getMonth() == 1
timestamp('2020-02-03T04:05:06.789Z').getMilliseconds() == 789
timestamp('2020-01-01T00:00:00Z').getHours('+02:30') == 2 && timestamp('2020-01-05T00:00:00Z').getDayOfWeek() == 0
string(timestamp('2020-01-01T02:00:00+02:00')) == '2020-01-01T00:00:00Z'
timestamp(self.expired) < timestamp('2024-01-01T00:00:00Z') && duration('61s').getMinutes() == 1
"""


@pytest.mark.parametrize("source", TRUE.strip().splitlines())
def test_timestamp_and_duration_expressions_evaluate_as_expected(source):
    assert holds(source)


@pytest.mark.parametrize(
    ("source", "value"),
    [
        ("timestamp('1970-01-01T00:00:01.5Z')", Timestamp(1_500_000_000)),
        ("duration('-1.5s')", CelDuration(-1_500_000_000)),
    ],
)
def test_expressions_return_the_expected_values(source, value):
    assert evaluate(source) == value


@pytest.mark.parametrize(
    ("source", "why"),
    [
        ("timestamp('2020-13-01T00:00:00Z')", "type conversion error"),
        ("duration('1d')", "type conversion error"),
        ("timestamp('9999-12-31T23:59:59Z') + duration('1h')", "timestamp overflow"),
    ],
)
def test_failed_evaluations_report_the_reason(source, why):
    assert why in failure(source)
