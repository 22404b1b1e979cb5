"""Which texts report a failure."""

import pytest

from minik8s.tools.harness.failure_words import mentions_error


@pytest.mark.parametrize(
    "text", ["INFO failed to get the pod", "ReconcileError", "OSError", "CREATE_FAILED", "10 failed", "error: 0.5 s"]
)
def test_whole_words_report_an_error_also_within_names(text: str) -> None:
    assert mentions_error(text)


@pytest.mark.parametrize(
    "text",
    [
        "INFO failover completed",
        "FailoverReady",
        "0 failed",
        "NoErrors",
        '"error": null',
        "err error=<nil>",
        "OnFailure",
    ],
)
def test_other_words_and_denials_report_nothing(text: str) -> None:
    assert not mentions_error(text)
