"""Content negotiation, and documents in the shape asked for."""

import json

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request, WatchEvent
from minik8s.control.apiserver.bodies.protobuf import PROTOBUF
from minik8s.control.apiserver.resources import CONFIGMAPS
from minik8s.control.apiserver.rest import content_negotiation

TABLE_FIRST = (
    "application/json;as=Table;v=v1;g=meta.k8s.io,application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json"
)
OBJECT = {
    "kind": "ConfigMap",
    "apiVersion": "v1",
    "metadata": {"name": "a", "resourceVersion": "5"},
    "data": {"k": "v"},
}
REQUEST = Request("list", "", "v1", "configmaps")


@pytest.mark.parametrize(
    ("accept", "form"),
    [
        ("", ""),
        ("*/*", ""),
        ("application/json", ""),
        ("application/json, */*", ""),
        ("application/vnd.kubernetes.protobuf,application/json", ""),
        (TABLE_FIRST, "Table"),
        ("application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json", "Table"),
        ("application/json;as=Table;v=v2;g=meta.k8s.io,application/json", ""),
        ("application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io", "PartialObjectMetadata"),
        ("application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json", ""),
    ],
)
def test_first_acceptable_media_type_is_chosen(accept, form):
    assert content_negotiation.negotiate(accept).form == form


@pytest.mark.parametrize(
    ("accept", "expected"),
    [
        (PROTOBUF, PROTOBUF),
        (f"{PROTOBUF}, text/html", PROTOBUF),
        (f"{PROTOBUF}, application/json;q=0", PROTOBUF),
        (f"{PROTOBUF}, application/json;q=0.1", "application/json"),
        (f"{PROTOBUF}, */*", "application/json"),
    ],
)
def test_protobuf_is_chosen_only_if_nothing_else_is_accepted(accept, expected):
    assert content_negotiation.negotiate(accept).content_type == expected


@pytest.mark.parametrize(
    "accept",
    [
        "text/html",
        f"{PROTOBUF};as=Table;v=v1;g=meta.k8s.io",
        "application/json;as=Sculpture;v=v1;g=meta.k8s.io",
        "application/json;v=v1;g=meta.k8s.io",
    ],
)
def test_unsupported_media_type_is_not_acceptable(accept):
    with pytest.raises(StatusError) as caught:
        content_negotiation.negotiate(accept)
    assert caught.value.code == 406


def render(form, document):
    return json.loads(
        content_negotiation.render_response(
            content_negotiation.ResponseFormat(form), CONFIGMAPS, REQUEST, json.dumps(document).encode(), 0.0
        )
    )


def test_single_object_is_rendered_as_a_table_with_one_row():
    table = render("Table", OBJECT)
    assert (table["kind"], table["metadata"], len(table["rows"])) == ("Table", {"resourceVersion": "5"}, 1)
    assert table["rows"][0]["object"]["kind"] == "PartialObjectMetadata"


def test_list_rendered_as_a_table_keeps_resource_version_and_continue():
    metadata = {"resourceVersion": "9", "continue": "x"}
    table = render(
        "Table", {"kind": "ConfigMapList", "apiVersion": "v1", "metadata": metadata, "items": [OBJECT, OBJECT]}
    )
    assert (table["metadata"], len(table["rows"])) == (metadata, 2)


def test_status_response_is_not_converted_to_a_table():
    status = {"kind": "Status", "apiVersion": "v1", "status": "Success", "metadata": {}}
    assert render("Table", status) == status


def test_partial_object_metadata_has_only_metadata():
    assert "data" not in render("PartialObjectMetadata", OBJECT)


def test_a_watch_of_tables_names_the_columns_once():
    line = content_negotiation.event_renderer(
        content_negotiation.ResponseFormat("Table"), CONFIGMAPS, REQUEST, lambda: 0.0
    )
    body = json.dumps(OBJECT).encode()
    first, second = (json.loads(line(WatchEvent("ADDED", body, 5))) for _ in range(2))
    assert first["object"]["columnDefinitions"]
    assert not second["object"]["columnDefinitions"]
    assert len(second["object"]["rows"]) == 1


def test_bookmark_in_a_table_watch_keeps_its_annotations():
    line = content_negotiation.event_renderer(
        content_negotiation.ResponseFormat("Table"), CONFIGMAPS, REQUEST, lambda: 0.0
    )
    metadata = {"resourceVersion": "5", "annotations": {"k8s.io/initial-events-end": "true"}}
    (row,) = json.loads(line(WatchEvent("BOOKMARK", json.dumps({"metadata": metadata}).encode(), 5)))["object"]["rows"]
    assert row["object"]["metadata"] == metadata
    assert len(row["cells"]) == len(CONFIGMAPS.columns)


def test_error_event_in_a_table_watch_stays_a_status_object():
    line = content_negotiation.event_renderer(
        content_negotiation.ResponseFormat("Table"), CONFIGMAPS, REQUEST, lambda: 0.0
    )
    assert json.loads(line(WatchEvent("ERROR", b'{"kind":"Status"}', 0)))["object"] == {"kind": "Status"}


def test_table_is_rendered_once_for_all_watchers(monkeypatch):
    made = []
    table = content_negotiation.printers.build_table
    monkeypatch.setattr(
        content_negotiation.printers, "build_table", lambda *args, **more: made.append(1) or table(*args, **more)
    )
    lines = content_negotiation.WatchEventCache()
    watches = [
        content_negotiation.event_renderer(
            content_negotiation.ResponseFormat("Table"), CONFIGMAPS, REQUEST, lambda: 0.0, lines
        )
        for _ in range(50)
    ]
    body = json.dumps(OBJECT).encode()
    events = [WatchEvent("ADDED", body, number) for number in range(3)]
    seen = {tuple(line(event) for event in events) for line in watches}
    assert (len(made), len(seen)) == (3, 1)
    large = b'{"metadata":{"annotations":{"a":"%b"}}}' % (b"x" * 1_000_000)
    partial = content_negotiation.event_renderer(
        content_negotiation.ResponseFormat("PartialObjectMetadata"), CONFIGMAPS, REQUEST, lambda: 0.0, lines
    )
    for number in range(10):
        partial(WatchEvent("MODIFIED", large, number))
    assert sum(len(line) for _, line in lines._lines._entries.values()) < 4 * 1024 * 1024


def test_rows_of_a_table_have_metadata_in_the_version_of_the_table():
    shape = content_negotiation.negotiate("application/json;as=Table;v=v1beta1;g=meta.k8s.io")
    table = json.loads(content_negotiation.render_response(shape, CONFIGMAPS, REQUEST, json.dumps(OBJECT).encode(), 0))
    assert table["apiVersion"] == table["rows"][0]["object"]["apiVersion"] == "meta.k8s.io/v1beta1"


def test_error_is_json_for_a_client_that_accepts_yaml_only_for_tables():
    shape = content_negotiation.negotiate_error_format("application/yaml;as=Table;v=v1;g=meta.k8s.io")
    assert shape.content_type == "application/json"


@pytest.mark.parametrize(
    ("accept", "is_only_wrong_for_watches"),
    [("application/yaml", True), (f"{PROTOBUF};as=Table;v=v1;g=meta.k8s.io", False)],
)
def test_refused_watch_names_the_formats_of_streams_if_a_list_would_be_served(accept, is_only_wrong_for_watches):
    with pytest.raises(StatusError) as caught:
        content_negotiation.negotiate(accept, is_watch=True)
    assert ("stream=watch" in caught.value.message) == is_only_wrong_for_watches
