"""What is odd about requests."""

import pytest
from msgspec.structs import replace

from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.testing.request_lint import suspicious_requests


def asked(verb: str, at_s: float = 0.0, code: int = 200, message: str = "", has_changed: bool = False) -> LoggedRequest:
    at = f"2026-01-02T03:04:{at_s:09.6f}Z"
    return LoggedRequest(verb, "pods", "ns", "web", "bob", "kopf/1 x", code, message, has_changed, at)


@pytest.mark.parametrize(
    ("requests", "said"),
    [
        ([asked("patch", has_changed=True)] * 9, []),
        ([asked("patch")] * 3, []),
        ([asked("patch", has_changed=True)] + [asked("patch")] * 5, ["5 of 6 writes changed nothing"]),
        ([asked("get", at_s=number / 2) for number in range(60)], []),
        ([asked("get", at_s=number / 60) for number in range(60)], ["60 times within 1.0 s"]),
        ([asked("patch", code=409, message="lost")] * 2, ["409 (2 times): lost"]),
        ([asked("get", code=404)], []),
        ([asked("watch", code=499)], []),
        ([asked("watch", code=410, message="too old")], ["410: too old"]),
    ],
)
def test_write_loops_conflicts_and_rejections_are_reported(requests: list[LoggedRequest], said: list[str]) -> None:
    assert list(suspicious_requests(requests)) == [f"kopf/1: {requests[0].verb} pods web: {each}" for each in said]


def test_injected_faults_are_named_with_what_they_did_in_the_order_of_time() -> None:
    cut = replace(asked("create", 1, 500), fault="cut-answer", is_lost=True)
    refused = replace(asked("create", 3, 500, "broken"), fault="error")
    assert [
        line.partition("web: ")[2] for line in suspicious_requests([cut, asked("create", 2, 409, "exists"), refused])
    ] == [
        "executed, response cut by the injected fault cut-answer",
        "409: exists",
        "500 with the injected fault error: broken",
    ]
