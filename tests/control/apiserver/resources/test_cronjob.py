"""CronJobs: schedules, time zones, and the Jobs they make."""

import pytest

from tests.control.apiserver.resources.kinds import job, status_update_faults, validation_errors
from tests.control.apiserver.seeds import SEEDS, seed


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            seed("CronJob", schedule="often", concurrencyPolicy="Maybe"),
            [
                'spec.schedule: Invalid value: "often": expected exactly 5 fields, found 1: [often]',
                'spec.concurrencyPolicy: Unsupported value: "Maybe": supported values: "Allow", "Forbid", "Replace"',
            ],
        ),
        (
            seed("CronJob", timeZone="Mars/Olympus"),
            ['spec.timeZone: Invalid value: "Mars/Olympus": unknown time zone Mars/Olympus'],
        ),
        (
            seed("CronJob") | {"metadata": {"name": "x" * 53}},
            [f'metadata.name: Invalid value: "{"x" * 53}": must be no more than 52 characters'],
        ),
        (
            seed(
                "CronJob", jobTemplate={"spec": job(selector={"matchLabels": {"a": "b"}}, manualSelector=True)["spec"]}
            ),
            [
                'spec.jobTemplate.spec.selector: Invalid value: {"matchLabels":{"a":"b"}}: `selector` '
                "will be auto-generated",
                'spec.jobTemplate.spec.manualSelector: Unsupported value: true: supported values: "nil", "false"',
            ],
        ),
        (
            seed("CronJob", schedule="TZ=UTC * * * * *"),
            [
                'spec.schedule: Invalid value: "TZ=UTC * * * * *": cannot use TZ or CRON_TZ in '
                "schedule, use timeZone field instead"
            ],
        ),
        (seed("CronJob", timeZone="../etc"), ['spec.timeZone: Invalid value: "../etc": unknown time zone ../etc']),
        (
            seed("CronJob", timeZone="Local"),
            [
                'spec.timeZone: Invalid value: "Local": timeZone must be an explicit time zone as '
                "defined in https://www.iana.org/time-zones"
            ],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("CronJob", document) == expected


def test_status_validation_errors_match_upstream():
    assert status_update_faults("CronJob", SEEDS["CronJob"], {"active": [{}]}, {}) == []
