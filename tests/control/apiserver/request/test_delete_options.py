"""What a client may say of a deletion."""

import json

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.request import delete_options


def parse(body=None, **query):
    encoded = json.dumps(body).encode() if body is not None else b""
    return delete_options.parse(Request("delete", "", "v1", "pods", "default", "a", query=query, body=encoded))


def test_delete_options_are_read_from_the_body_or_the_query():
    assert parse({"kind": "DeleteOptions", "gracePeriodSeconds": 3}).gracePeriodSeconds == 3
    assert parse(gracePeriodSeconds="4", propagationPolicy="Orphan").propagationPolicy == "Orphan"
    assert parse(orphanDependents="true").orphanDependents is True


@pytest.mark.parametrize(
    ("body", "query", "code"),
    [
        ({"gracePeriodSeconds": "x"}, {}, 400),
        ({"propagationPolicy": "Sideways"}, {}, 422),
        ({"propagationPolicy": "Orphan", "orphanDependents": True}, {}, 422),
        (None, {"gracePeriodSeconds": "soon"}, 400),
    ],
)
def test_invalid_delete_options_are_rejected(body, query, code):
    with pytest.raises(StatusError) as caught:
        parse(body, **query)
    assert caught.value.code == code


@pytest.mark.parametrize(
    ("given", "message"),
    [
        (
            {"propagationPolicy": "Sideways"},
            'propagationPolicy: Unsupported value: "Sideways": '
            'supported values: "Foreground", "Background", "Orphan", "nil"',
        ),
        ({"dryRun": ["Some"]}, 'dryRun: Unsupported value: ["Some"]: supported values: "All"'),
    ],
    ids=str,
)
def test_invalid_delete_options_have_upstream_messages(given, message):
    with pytest.raises(StatusError) as caught:
        parse({"kind": "DeleteOptions", **given})
    assert caught.value.message == f'DeleteOptions.meta.k8s.io "" is invalid: {message}'


@pytest.mark.parametrize(("text", "orphans"), [("True", True), ("", True), ("False", False), ("0", False)])
def test_dependents_are_orphaned_unless_the_query_says_false_or_zero(text, orphans):
    assert parse(orphanDependents=text).orphanDependents is orphans
