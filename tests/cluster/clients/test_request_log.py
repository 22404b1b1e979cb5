"""What clients asked, as audit logs have it."""

import json
from pathlib import Path

import pytest

from minik8s.api.fault_injection.request_filter import FAULT, RESPONSE_LOST, REVISIONS, UNCHANGED
from minik8s.cluster.clients.request_log import parse_audit_event, read_completed_requests


def event(name: str, code: int = 200, **annotations: str) -> str:
    about = {"resource": "pods", "namespace": "ns", "name": name}
    found = {"verb": "update", "requestURI": "/", "user": {"username": "bob"}, "objectRef": about}
    found |= {"responseStatus": {"code": code}, "requestReceivedTimestamp": "", "annotations": annotations}
    return json.dumps(found) + "\n"


def test_rotated_request_log_is_read_too(tmp_path: Path) -> None:
    log = tmp_path / "apiserver-1.requests"
    (tmp_path / "apiserver-1-2026-11-20T22-30-00.000.requests").write_text(event("first"))
    log.write_text(event("second") + '{"half')
    (tmp_path / "apiserver-10.requests").write_text(event("another server's"))
    assert [each.name for each in read_completed_requests(log)] == ["first", "second"]


@pytest.mark.parametrize(
    ("code", "note", "has_changed"),
    [(200, "", True), (200, UNCHANGED, False), (409, "", False), (504, RESPONSE_LOST, True), (499, REVISIONS, True)],
)
def test_logged_write_counts_as_a_change_only_if_it_modified_the_store(
    tmp_path: Path, code: int, note: str, has_changed: bool
) -> None:
    (tmp_path / "a.requests").write_text(event("one", code, **{note: "7"}))
    (found,) = read_completed_requests(tmp_path / "a.requests")
    assert found.has_changed is has_changed


@pytest.mark.parametrize(
    ("verb", "uri", "about", "path"),
    [
        ("get", "/api/v1/pods?limit=1", {"resource": "pods"}, "/api/v1/pods"),
        (
            "create",
            "/minik8s.api.Api/create",
            {"resource": "pods", "namespace": "a", "name": "b", "apiVersion": "v1"},
            "/api/v1/namespaces/a/pods",
        ),
        (
            "create",
            "/minik8s.api.Api/create",
            {"resource": "pods", "subresource": "binding", "namespace": "a", "name": "b", "apiVersion": "v1"},
            "/api/v1/namespaces/a/pods/b/binding",
        ),
        (
            "patch",
            "/minik8s.api.Api/patch",
            {"resource": "leases", "name": "b", "apiGroup": "coordination.k8s.io", "apiVersion": "v1"},
            "/apis/coordination.k8s.io/v1/leases/b",
        ),
    ],
)
def test_logged_grpc_request_is_shown_with_its_rest_path(verb: str, uri: str, about: dict[str, str], path: str) -> None:
    found = parse_audit_event(
        {
            "verb": verb,
            "requestURI": uri,
            "user": {"username": "bob"},
            "objectRef": about,
            "requestReceivedTimestamp": "",
            "annotations": {REVISIONS: "12,15", FAULT: "slow"},
        }
    )
    assert (found.path, found.revisions, found.fault) == (path, (12, 15), "slow")
