"""The versions of all objects that had one name."""

import json

import msgspec
import pytest

from minik8s.cluster.clients.revisions import ObjectVersion
from minik8s.tools.timeline.object_versions import (
    find_store_key,
    records_for_key,
    version_at_revision_or_time,
    versions_of,
    with_resource_version,
)
from minik8s.tools.timeline.revision_times import parse_time_ms
from tests.tools.timeline.records import at, records, request, version

WEB = "configmaps/default/web"
RECORDS = records(
    version(3, WEB, {"data": {"a": "1"}}, is_new=True),
    version(4, "configmaps/default/other", {}, is_new=True),
    version(5, WEB, {"data": {"a": "2"}}),
    version(6, WEB),
    version(8, WEB, {"data": {}}, uid="u2", is_new=True),
    requests=tuple(request(revision, "patch", revision) for revision in (3, 4, 5, 6, 8)),
)


@pytest.mark.parametrize(
    ("resource", "group", "namespace", "name", "key"),
    [
        ("pods", "", "a", "web", "pods/a/web"),
        ("pods", "", "b", "web", ""),
        ("pods", "example.com", "a", "web", ""),
        ("nodes", "", "", "web", "minions/web"),
        ("services", "", "a", "web", "services/specs/a/web"),
        ("endpoints", "", "a", "web", "services/endpoints/a/web"),
        ("jobs", "batch", "a", "web", "jobs/a/web"),
        ("jobs", "example.com", "a", "web", "example.com/jobs/a/web"),
    ],
)
def test_store_key_is_found_by_resource_group_namespace_and_name(
    resource: str, group: str, namespace: str, name: str, key: str
) -> None:
    groups = {
        **dict.fromkeys(["pods/a/web", "minions/web", "services/specs/a/web", "services/endpoints/a/web"], "v1"),
        "jobs/a/web": "batch/v1",
        "example.com/jobs/a/web": "example.com/v1",
    }
    versions = [
        ObjectVersion(key, 1, json.dumps({"kind": "K", "apiVersion": version, "metadata": {"name": "web"}}).encode())
        for key, version in groups.items()
    ]
    assert find_store_key([ObjectVersion(key, 2, b""), *versions], resource, group, namespace, name) == key


def test_object_history_includes_deletion_and_recreation_under_the_same_name() -> None:
    found = [*versions_of(records_for_key(RECORDS, WEB))]
    assert [(each.change.revision, each.change.type, each.identity.uid) for each in found] == [
        (3, "create", "u1"),
        (5, "update", "u1"),
        (6, "delete", "u1"),
        (8, "create", "u2"),
    ]
    assert found[1].before
    assert found[1].after
    assert (found[1].before["data"], found[1].after["data"]) == ({"a": "1"}, {"a": "2"})
    assert with_resource_version(found[1])["metadata"]["resourceVersion"] == "5"
    assert [each.request and each.request.user for each in found] == ["jane"] * 4


def test_version_without_an_audit_entry_takes_its_time_from_neighbouring_revisions() -> None:
    unlogged = msgspec.structs.replace(RECORDS, requests=RECORDS.requests[1:2])
    assert [each.change.at_ms for each in versions_of(records_for_key(unlogged, WEB))][1:] == [parse_time_ms(at(4))] * 3


@pytest.mark.parametrize(
    ("revision", "second", "expected"),
    [
        (2, 0, None),
        (3, 0, 3),
        (4, 0, 3),
        (5, 0, 5),
        (7, 0, 6),
        (99, 0, 8),
        (None, 2, None),
        (None, 5, 5),
        (None, 59, 8),
    ],
)
def test_object_version_is_looked_up_by_revision_or_time(
    revision: int | None, second: int, expected: int | None
) -> None:
    found = version_at_revision_or_time(
        versions_of(records_for_key(RECORDS, WEB)), revision=revision, at_ms=parse_time_ms(at(second))
    )
    assert (found and found.change.revision) == expected
