"""The timeline of a run."""

from typing import Any

from minik8s.tools.timeline.build import TimelineSources, build_timeline
from minik8s.tools.timeline.document import Timeline, TimelineObjectChange
from minik8s.tools.timeline.revision_times import parse_time_ms
from tests.tools.timeline.records import at, records, request, version

WEB = "configmaps/default/web"


def built(given: TimelineSources, since: int = 0) -> Timeline:
    return build_timeline(
        given, lambda secret: {**secret, "data": "hidden"}, since_ms=parse_time_ms(at(since)) if since else 0
    )


def facts(timeline: Timeline, change: TimelineObjectChange) -> tuple[Any, ...]:
    request = timeline.requests[change.request] if change.request is not None else None
    return change.revision, change.type, change.object, change.patch, request and (request.user or request.agent)


def test_each_timeline_change_has_its_object_diff_and_api_request() -> None:
    found = built(
        records(
            version(3, WEB, {"data": {"a": "1"}}, is_new=True),
            version(4, WEB, {"data": {"a": "2"}}),
            version(5, WEB),
            version(6, WEB, {"data": {}}, uid="u2", is_new=True),
            version(7, "ranges/serviceips/10.0.0.1", None),
            requests=(
                request(1, "create", 3),
                request(2, "patch", 4),
                request(3, "delete", 5),
                request(4, "create", 6),
            ),
        )
    )
    assert [facts(found, change) for change in found.changes] == [
        (3, "create", 0, None, "jane"),
        (4, "update", 0, {"data": {"a": "2"}}, "jane"),
        (5, "delete", 0, None, "jane"),
        (6, "create", 1, None, "jane"),
    ]
    assert [change.at_ms for change in found.changes] == [parse_time_ms(at(second)) for second in (1, 2, 3, 4)]
    assert [(each.name, each.uid) for each in found.objects] == [("web", "u1"), ("web", "u2")]
    assert found.changes[0].value == {
        "kind": "ConfigMap",
        "apiVersion": "v1",
        "metadata": {"name": "web", "uid": "u1", "namespace": "default"},
        "data": {"a": "1"},
    }


def test_without_an_audit_log_the_field_manager_is_the_author() -> None:
    one = {"manager": "kubectl", "time": at(5)}
    two = {"manager": "operator", "time": at(7), "subresource": "status"}
    found = built(
        records(
            version(3, WEB, {"metadata": {"managedFields": [one]}}, is_new=True),
            version(4, WEB, {"metadata": {"managedFields": [one, two]}, "data": {"a": "1"}}),
            version(5, WEB),
        )
    )
    assert [(each.user, each.agent, each.path) for each in found.requests] == [
        ("", "kubectl", "/api/v1/namespaces/default/configmaps"),
        ("", "operator", "/api/v1/namespaces/default/configmaps/web/status"),
    ]
    assert [(change.request, change.at_ms) for change in found.changes] == [
        (0, parse_time_ms(at(5))),
        (1, parse_time_ms(at(7))),
        (None, parse_time_ms(at(7))),
    ]


def test_a_timeline_begins_with_the_objects_that_existed() -> None:
    given = records(
        version(3, WEB, {"data": {"a": "1"}}, is_new=True),
        version(4, "configmaps/default/gone", {}, is_new=True),
        version(5, WEB, {"data": {"a": "2"}}),
        version(6, "configmaps/default/gone"),
        version(7, WEB, {"data": {"a": "3"}}),
        requests=tuple(request(revision, "patch", revision) for revision in range(3, 8)),
    )
    found = built(given, since=7)
    assert [(each.name) for each in found.objects] == ["web"]
    assert [facts(found, change) for change in found.changes] == [
        (5, "update", 0, None, None),
        (7, "update", 0, {"data": {"a": "3"}}, "jane"),
    ]
    assert found.changes[0].value
    assert found.changes[0].value["data"] == {"a": "2"}


def test_timeline_omits_lease_renewals_and_hides_secret_data() -> None:
    lease = "leases/kube-system/scheduler"
    found = built(
        records(
            version(3, lease, {"spec": {"holderIdentity": "a", "renewTime": at(1)}}, is_new=True),
            version(4, lease, {"spec": {"holderIdentity": "a", "renewTime": at(3)}}),
            version(5, lease, {"spec": {"holderIdentity": "b", "renewTime": at(5)}}),
            version(6, "secrets/default/s", {"data": {"a": "cGFzcw=="}}, is_new=True),
        )
    )
    assert [change.revision for change in found.changes] == [3, 5, 6]
    assert found.changes[2].value
    assert found.changes[2].value["data"] == "hidden"


def test_requests_without_a_change_are_shown_if_they_write_or_fail() -> None:
    requests = (
        request(1, "get"),
        request(1, "watch", code=499),
        request(2, "get", code=404, name="none"),
        request(3, "patch"),
        request(4, "update", 9),
    )
    found = built(records(version(3, WEB, {}, is_new=True), requests=requests))
    assert [(each.verb, each.code, each.object) for each in found.requests] == [("get", 404, None), ("patch", 200, 0)]


def test_change_that_sets_null_is_stored_as_a_whole_value() -> None:
    found = built(records(version(3, WEB, {}, is_new=True), version(4, WEB, {"spec": {"a": None}})))
    assert found.changes[1].patch is None
    assert found.changes[1].value
    assert found.changes[1].value["spec"] == {"a": None}
