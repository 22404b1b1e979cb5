"""What a user may not read is neither an object nor a request of the timeline."""

import pytest

from minik8s.tools.timeline.document import ApiRequest, ObjectIdentity, Timeline, TimelineObjectChange
from minik8s.tools.ui.permission_filter import ReadableScope, allows_request, visible_timeline


def test_timeline_is_filtered_to_the_resources_and_namespaces_the_user_may_read() -> None:
    names = [("secrets", "a"), ("pods", "a"), ("pods", "b")]
    objects = [
        ObjectIdentity(id=number, kind="", api_version="v1", resource=resource, namespace=namespace, name="x")
        for number, (resource, namespace) in enumerate(names)
    ]
    requests = [ApiRequest(at_ms=0, user="", verb="", path="", object=number) for number in range(3)]
    changes = [
        TimelineObjectChange(at_ms=0, revision=1, object=number, type="delete", request=number) for number in range(3)
    ]
    whole = Timeline(cluster="", start_ms=0, end_ms=0, objects=objects, requests=requests, changes=changes)
    part = visible_timeline(whole, {ReadableScope("pods", "b")})
    assert [(each.id, each.resource, each.namespace) for each in part.objects] == [(0, "pods", "b")]
    assert [(each.object, each.request) for each in part.changes] == [(0, 0)]
    assert [each.object for each in part.requests] == [0]
    assert visible_timeline(whole, {ReadableScope("pods"), ReadableScope("secrets")}) == whole


@pytest.mark.parametrize(
    "path, is_allowed",
    [
        ("/api/v1/namespaces/a/pods", True),
        ("/api/v1/namespaces/a/pods/x/status", True),
        ("/api/v1/namespaces/b/pods", False),
        ("/api/v1/pods", False),
        ("/api/v1/namespaces/a/secrets/x", False),
        ("/apis/apps/v1/deployments", True),
        ("/apis/example.com/v1/namespaces/a/pods", False),
        ("/healthz", False),
    ],
)
def test_request_is_visible_only_if_its_path_is_in_a_scope_the_user_may_read(path: str, is_allowed: bool) -> None:
    assert allows_request({ReadableScope("pods", "a"), ReadableScope("deployments.apps")}, path) is is_allowed
