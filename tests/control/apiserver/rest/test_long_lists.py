"""A long list is converted in parts, with the same result as at once."""

import asyncio
from functools import partial

import msgspec
import pytest

from minik8s.api.request import Request
from minik8s.control.apiserver.bodies import protobuf_responses
from minik8s.control.apiserver.resources.configmap import CONFIGMAPS
from minik8s.control.apiserver.rest import content_negotiation, long_lists
from minik8s.control.apiserver.rest.content_negotiation import PARTIAL_LIST, TABLE, ResponseFormat
from tests.control.apiserver.extensions.samples import GADGETS, call, define, definition, gadget
from tests.control.apiserver.harness import ADMIN, local_api, scenario

REQUEST = Request("list", "", "v1", "configmaps")


def long_list(count=300):
    data = {"text": "a long line that YAML folds " * 30, "lines": "one\ntwo\n\n", "number": "007", "open": "end\n\n"}
    metadata = {"namespace": "default", "creationTimestamp": "2020-01-01T00:00:00Z", "labels": {"rows": "ä"}}
    items = [{"metadata": metadata | {"name": f"c{number}"}, "data": data} for number in range(count)]
    document = {"kind": "ConfigMapList", "apiVersion": "v1", "metadata": {"resourceVersion": "7"}, "items": items}
    return msgspec.json.encode(document)


def formats(form, version="v1"):
    arguments = (ResponseFormat(form, version), CONFIGMAPS, REQUEST)
    return (
        partial(long_lists.render, *arguments, now_s=2e9),
        partial(content_negotiation.render_response, *arguments, now_s=2e9),
    )


FORMATS = {
    "table": formats(TABLE),
    "old table": formats(TABLE, "v1beta1"),
    "metadata": formats(PARTIAL_LIST),
    "indented": (long_lists.to_indented_json, partial(msgspec.json.format, indent=2)),
    "YAML": (long_lists.to_yaml, content_negotiation.to_yaml),
    "protobuf": (long_lists.to_protobuf, protobuf_responses.from_json),
}


@pytest.mark.parametrize("name", FORMATS)
@scenario
async def test_other_requests_run_while_a_long_list_is_converted(name):
    in_parts, at_once = FORMATS[name]
    converting = asyncio.ensure_future(in_parts(long_list()))
    turns = 0
    while not converting.done():
        turns += 1
        await asyncio.sleep(0)
    assert converting.result() == at_once(long_list())
    assert turns >= 5


@pytest.mark.parametrize("name", FORMATS)
@scenario
async def test_empty_list_is_converted(name):
    in_parts, at_once = FORMATS[name]
    assert await in_parts(long_list(0)) == at_once(long_list(0))


@pytest.mark.parametrize(
    "body",
    [FORMATS["table"][1](long_list(20)), b'{"kind":"Cart","items":{"a":1},"spec":null}', b'{"items":[1,[2],"x"]}'],
    ids=["table", "items are no list", "items are no objects"],
)
@scenario
async def test_other_documents_are_converted_to_yaml(body):
    assert await long_lists.to_yaml(body) == content_negotiation.to_yaml(body)


@scenario
async def test_list_of_a_kind_with_its_own_list_kind_becomes_a_table():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(names={"plural": "gadgets", "kind": "Gadget", "listKind": "Toolbox"}))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        request = Request("list", *GADGETS)
        body = (await handler.call(request)).body
        table = await long_lists.render(ResponseFormat(TABLE), api.find_resource(*GADGETS), request, body, 0.0)
        assert [row["cells"][0] for row in msgspec.json.decode(table)["rows"]] == ["g"]
