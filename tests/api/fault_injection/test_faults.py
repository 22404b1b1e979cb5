"""Which requests a fault is about."""

import pytest

from minik8s.api.fault_injection.faults import Fault
from minik8s.api.fault_injection.request_filter import RequestFilter, RequestSummary
from minik8s.api.request import Request


def request(verb: str = "update", resource: str = "pods", **more: object) -> Request:
    return Request(verb, "", "v1", resource, **{"namespace": "ns", "name": "web", "user_agent": "kopf/1", **more})


@pytest.mark.parametrize(
    ("fault", "asked", "is_meant"),
    [
        (Fault("conflict"), request(), True),
        (Fault("conflict"), request("get"), False),
        (Fault("error"), request("get"), True),
        (Fault("error", RequestFilter(verbs=("list",))), request("get"), False),
        (Fault("error", RequestFilter(resources=("pods",))), request(subresource="status"), False),
        (Fault("error", RequestFilter(resources=("pods/*",))), request(subresource="status"), True),
        (Fault("error", RequestFilter(namespace="other")), request(), False),
        (Fault("error", RequestFilter(name="w*")), request(), True),
        (
            Fault("error", RequestFilter(name="new")),
            request("create", name="", body=b'{"metadata":{"name":"new"}}'),
            True,
        ),
        (Fault("error", RequestFilter(name="new")), request("create", name="", body=b"nothing"), False),
        (Fault("error", RequestFilter(user="alice")), request(), False),
        (Fault("error"), request(user_agent="kubectl/v1.36.0"), False),
        (Fault("error", RequestFilter(user_agent="kubectl*")), request(user_agent="kubectl/v1.36.0"), True),
        (Fault("stale"), request("list", name=""), False),
        (Fault("stale"), request("list", name="", query={"resourceVersion": "0"}), True),
        (Fault("stale"), request("get", query={"resourceVersion": "0"}), True),
        (Fault("stale"), request("watch", name=""), False),
        (Fault("stale"), request("watch", name="", query={"sendInitialEvents": "true"}), True),
        (Fault("stale"), request("watch", name="", query={"sendInitialEvents": "true", "resourceVersion": "7"}), False),
    ],
)
def test_fault_filter_selects_requests(fault: Fault, asked: Request, is_meant: bool) -> None:
    assert fault.matches(asked, "bob") is is_meant


def test_fault_fires_at_most_n_times_and_random_hits_repeat_with_the_same_seed() -> None:
    twice = [Fault("error", times=2).should_affect_next_request(matched, min(matched, 2)) for matched in range(4)]
    assert twice == [True, True, False, False]
    chosen = [Fault("error", probability=0.5, seed=7).should_affect_next_request(matched, 0) for matched in range(100)]
    assert chosen == [
        Fault("error", probability=0.5, seed=7).should_affect_next_request(matched, 0) for matched in range(100)
    ]
    assert 30 < sum(chosen) < 70
    assert chosen != [
        Fault("error", probability=0.5, seed=8).should_affect_next_request(matched, 0) for matched in range(100)
    ]


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"kind": "rain"}, "unknown fault 'rain'; supported: conflict,"),
        (
            {"kind": "conflict", "meant": RequestFilter(("get",))},
            "conflict does not apply to get, only to update, patch, delete",
        ),
        ({"kind": "error", "probability": 2}, "the probability must be from 0 to 1, not 2"),
        ({"kind": "error", "times": -1}, "times, skip, events and delays must not be negative"),
    ],
)
def test_invalid_fault_is_rejected(wrong: dict, said: str) -> None:
    with pytest.raises(ValueError, match=said):
        Fault(**wrong)


def test_exec_request_matches_an_unavailable_fault_but_no_cut_response_fault() -> None:
    into = request("create", subresource="exec")
    assert Fault("unavailable").matches(into, "bob")
    assert not Fault("cut-answer").matches(into, "bob")


def test_component_requests_match_only_a_filter_that_names_their_user() -> None:
    by_scheduler = RequestSummary("update", "pods", user="system:kube-scheduler", user_agent="minik8s")
    assert not RequestFilter().matches(by_scheduler)
    assert RequestFilter(user="system:kube-scheduler").matches(by_scheduler)
