"""How a query is decoded. `tests/conformance/options` compares the effects with those of kube-apiserver."""

import pytest
from msgspec.structs import replace

from minik8s.api.errors import StatusError
from minik8s.api.query import parse_query_string
from minik8s.api.request import Request


def decode(text):
    return parse_query_string(text).options


@pytest.mark.parametrize("query", [parse_query_string("force=True"), {"force": "True"}])
def test_copies_of_a_request_share_its_decoded_options(query):
    request = Request("patch", "", "v1", "pods", query=query)
    assert replace(request, body=b"{}").options is request.options


def test_options_follow_a_changed_query():
    request = Request("list", "", "v1", "pods", query=parse_query_string("limit=1&watch=1"))
    assert request.options.limit == 1
    assert replace(request, query={"limit": "2"}).options.limit == 2
    assert request.with_parameters(limit="3", watch=None).options == decode("limit=3")


def test_malformed_parameter_is_refused_only_by_who_asks_for_it():
    options = decode(f"limit={'9' * 5000}&malformed=x")
    options.require_well_formed("timeout")
    with pytest.raises(StatusError, match="value out of range"):
        options.require_well_formed("limit")


@pytest.mark.parametrize("selector", ["a=b;c", "a=%zz"])
def test_selector_that_go_would_drop_is_kept_so_that_it_cannot_select_everything(selector):
    assert decode(f"labelSelector={selector}").labelSelector == selector


@pytest.mark.parametrize(("text", "seconds"), [("0", 0), ("5s", 5), ("1m30s", 90), ("-1s", 0), ("250ms", 0.25)])
def test_timeout_parameter_is_parsed_as_a_go_duration(text, seconds):
    assert decode(f"timeout={text}").timeout == seconds


@pytest.mark.parametrize(("text", "why"), [("5", "missing unit in"), ("s", "invalid"), ("1d", 'unknown unit "d" in')])
def test_invalid_timeout_returns_400(text, why):
    with pytest.raises(StatusError, match=f"in the request URL - time: {why} duration") as caught:
        decode(f"timeout={text}").require_well_formed("timeout")
    assert caught.value.code == 400
