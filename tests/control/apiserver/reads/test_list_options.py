"""What the query of a list may ask for."""

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.query import RequestQuery
from minik8s.control.apiserver.reads import list_options
from tests.control.apiserver.reads.clients import token

MATCH = "resourceVersionMatch: Forbidden: resourceVersionMatch is forbidden"


def parse(query):
    return list_options.resolve_list_options(RequestQuery(query.items()).options)


@pytest.mark.parametrize(
    ("query", "why"),
    [
        ({"resourceVersionMatch": "Exact"}, f"{MATCH} unless resourceVersion is provided"),
        (
            {"resourceVersionMatch": "Exact", "resourceVersion": "0"},
            'resourceVersionMatch: Forbidden: resourceVersionMatch "exact" is forbidden for resourceVersion "0"',
        ),
        (
            {"resourceVersionMatch": "Newer", "resourceVersion": "5"},
            'Unsupported value: "Newer": supported values: "Exact", "NotOlderThan", ""',
        ),
        (
            {"resourceVersionMatch": "Exact", "resourceVersion": "5", "continue": "x"},
            f"{MATCH} when continue is provided",
        ),
        ({"sendInitialEvents": "true"}, "sendInitialEvents: Forbidden: sendInitialEvents is forbidden for list"),
    ],
)
def test_invalid_list_options_return_422(query, why):
    with pytest.raises(StatusError) as caught:
        parse(query)
    assert caught.value.code == 422
    assert why in caught.value.message


def test_every_invalid_option_is_listed_as_a_cause():
    with pytest.raises(StatusError) as caught:
        parse({"resourceVersionMatch": "x", "sendInitialEvents": "1"})
    assert [cause.reason for cause in caught.value.causes] == [
        "FieldValueForbidden",
        "FieldValueNotSupported",
        "FieldValueForbidden",
    ]


@pytest.mark.parametrize(
    "text",
    [
        "%",
        "e30",
        "AAAA",
        "é",
        token(v="v0", rv=5, start="a"),
        token(v="meta.k8s.io/v1", rv=0, start="a"),
        token(v="meta.k8s.io/v1", rv=5, start=""),
        token(v="meta.k8s.io/v1", rv=5, start="../secrets/a"),
        token(v="meta.k8s.io/v1", rv=5, start="/a"),
        token(v="meta.k8s.io/v1", rv="5", start="a"),
    ],
)
def test_invalid_continue_token_returns_400(text):
    with pytest.raises(StatusError, match="continue key is not valid") as caught:
        parse({"continue": text})
    assert caught.value.code == 400


@pytest.mark.parametrize(
    "query", [{"resourceVersion": "x"}, {"resourceVersion": "-1"}, {"limit": "x"}, {"limit": "1e3"}]
)
def test_invalid_numbers_return_400(query):
    with pytest.raises(StatusError) as caught:
        parse(query)
    assert (caught.value.code, caught.value.reason) == (400, "BadRequest")
