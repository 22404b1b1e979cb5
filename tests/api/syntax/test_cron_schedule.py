"""When a schedule's times are, in robfig/cron's sense."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from minik8s.api.syntax.cron_schedule import parse_schedule

BERLIN = ZoneInfo("Europe/Berlin")


def at(text):
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


@pytest.mark.parametrize(
    ("schedule", "now", "following"),
    [
        ("* * * * *", "2026-03-01 10:00", "2026-03-01 10:01"),
        ("*/15 * * * *", "2026-03-01 10:14", "2026-03-01 10:15"),
        ("5/20 * * * *", "2026-03-01 10:26", "2026-03-01 10:45"),
        ("30 2 * * *", "2026-03-01 02:30", "2026-03-02 02:30"),
        ("0 9-17/4 * * mon-fri", "2026-03-06 17:00", "2026-03-09 09:00"),
        ("0 0 31 * *", "2026-03-31 00:00", "2026-05-31 00:00"),
        ("0 0 29 feb *", "2026-03-01 00:00", "2028-02-29 00:00"),
        ("0 0 13 * fri", "2026-03-01 00:00", "2026-03-06 00:00"),
        ("0 0 13 * */2", "2026-03-01 00:00", "2026-03-03 00:00"),
        ("0 0 */2 * sun", "2026-03-01 00:00", "2026-03-03 00:00"),
        ("@weekly", "2026-03-02 00:00", "2026-03-08 00:00"),
        ("@every 1h30m", "2026-03-01 10:07", "2026-03-01 11:37"),
        ("0 0 30 2 *", "2026-03-01 00:00", None),
    ],
)
def test_cron_expression_gives_the_next_scheduled_time(schedule, now, following):
    assert parse_schedule(schedule).after(at(now)) == (at(following) if following else None)


def test_schedule_is_evaluated_in_its_time_zone():
    assert parse_schedule("0 9 * * *", BERLIN).after(at("2026-07-01 00:00")) == at("2026-07-01 07:00")
    assert parse_schedule("0 9 * * *", BERLIN).after(at("2026-01-01 00:00")) == at("2026-01-01 08:00")


def test_daylight_saving_skips_missing_times_and_repeats_doubled_ones():
    night = parse_schedule("30 2 * * *", BERLIN)
    assert night.after(at("2026-03-28 12:00")) == at("2026-03-30 00:30"), "02:30 did not exist on 29 March"
    first = night.after(at("2026-10-24 12:00"))
    assert (first, night.after(first)) == (at("2026-10-25 00:30"), at("2026-10-25 01:30"))


@pytest.mark.parametrize(
    ("schedule", "last"),
    [
        ("* * * * *", "2026-03-01 10:07"),
        ("0 0 1 1 *", "2026-01-01 00:00"),
        ("0 0 1 feb,mar *", "2026-03-01 00:00"),
        ("@every 3h", "2026-03-01 09:00"),
        ("0 0 30 2 *", None),
    ],
)
def test_last_scheduled_time_in_a_long_interval(schedule, last):
    found = parse_schedule(schedule).last(at("2020-01-01 00:00"), at("2026-03-01 10:07"))
    assert found == (at(last) if last else None)


def test_last_scheduled_time_equals_that_of_a_stepwise_search():
    schedule = parse_schedule("*/7 1-3,9 * * *")
    start, end = at("2026-03-01 00:00"), at("2026-03-03 12:34")
    walked = start
    while (later := schedule.after(walked)) <= end:
        walked = later
    assert schedule.last(start, end) == walked
    assert schedule.last(walked, end) is None
    assert schedule.last(walked - timedelta(seconds=1), end) == walked


@pytest.mark.parametrize(
    ("schedule", "why"),
    [
        ("often", "expected exactly 5 fields, found 1: [often]"),
        ("@often", "unrecognized descriptor: @often"),
        ("@every 99999999999h", 'failed to parse duration @every 99999999999h: time: invalid duration "99999999999h"'),
        ("60 * * * *", "end of range (60) above maximum (59): 60"),
        ("5-1 * * * *", "beginning of range (5) beyond end of range (1): 5-1"),
        ("*/0 * * * *", "step of range should be a positive number: */0"),
        ("* * 0 * *", "beginning of range (0) below minimum (1): 0"),
        ("* * * * 1-2-3", "too many hyphens: 1-2-3"),
        ("* * * x *", "failed to parse int from x"),
    ],
)
def test_invalid_schedule_is_rejected_with_a_message(schedule, why):
    with pytest.raises(ValueError) as caught:
        parse_schedule(schedule)
    assert str(caught.value) == why


def test_empty_items_of_a_field_are_ignored():
    assert parse_schedule("0,,30, * * * *") == parse_schedule("0,30 * * * *")
