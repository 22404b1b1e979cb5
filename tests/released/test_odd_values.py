"""Objects with values that 0.5.0 accepted, and the decoder refuses, can be read, updated and deleted.

The file has the keys and values that the API server of 0.5.0 wrote to its store.
"""

import contextlib
import json
from functools import partial
from pathlib import Path

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import APPLY_PATCH, JSON, JSON_PATCH, MERGE_PATCH
from tests.conformance.values.answers import OPEN_DEFINITION
from tests.control.apiserver.extensions.samples import call, define
from tests.control.apiserver.harness import ADMIN, local_core, scenario

STORED = json.loads(Path(__file__).with_name("odd-values-0.5.0.json").read_text())
KEYS = {key.rpartition("/")[2]: key for key in STORED}


@contextlib.asynccontextmanager
async def stored_object(name, group=""):
    """Yields a function that sends requests for the object."""
    key = KEYS[name]
    document = json.loads(STORED[key])
    place = (group or document["apiVersion"].rpartition("/")[0], "v1", key.split("/")[-3])
    async with local_core() as core:
        handler = core.api.as_user(ADMIN)
        if document["kind"] == "Gadget":
            await define(handler, OPEN_DEFINITION)
        written = await core.registry.create(key.encode(), document)
        await core.api.reader.wait_for_revision(written.revision)
        yield partial(call, handler, place=place, namespace="default", name=name)


@pytest.mark.parametrize("content_type", [JSON, MERGE_PATCH, JSON_PATCH, APPLY_PATCH])
@pytest.mark.parametrize(("name", "group"), [*((name, "") for name in KEYS), ("time", "events.k8s.io")])
@scenario
async def test_object_can_be_read_updated_and_deleted(name, group, content_type):
    async with stored_object(name, group) as send:
        assert len((await send("list", name=""))["items"]) == 1
        read = await send("get")
        change = {"name": name, "annotations": {"a": "b"}}
        bodies = {
            JSON: read | {"metadata": read["metadata"] | change},
            MERGE_PATCH: {"metadata": change},
            JSON_PATCH: [{"op": "add", "path": "/metadata/annotations", "value": {"a": "b"}}],
            APPLY_PATCH: {"apiVersion": read["apiVersion"], "kind": read["kind"], "metadata": change},
        }
        verb = "update" if content_type == JSON else "patch"
        await send(verb, document=bodies[content_type], content_type=content_type, query={"fieldManager": "test"})
        assert (await send("get"))["metadata"]["annotations"] == {"a": "b"}

        await send("delete")
        await send("patch", document={"metadata": {"finalizers": None}}, content_type=MERGE_PATCH)
        assert (await send("list", name=""))["items"] == []


@scenario
async def test_update_corrects_a_stored_time():
    async with stored_object("time") as send:
        assert (await send("update", document=await send("get")))["lastTimestamp"] == "2024-01-02T03:04:05Z"


@pytest.mark.parametrize(
    ("name", "change", "message"),
    [
        ("time", lambda read: {"firstTimestamp": read["lastTimestamp"]}, "cannot parse"),
        ("number", lambda _: {"spec": {"maxUnavailable": 2**31}}, "number 2147483648 .* int32"),
        ("depth-250", lambda read: {"spec": {"deeper": read["spec"]}}, "exceeded max depth"),
    ],
)
@scenario
async def test_update_cannot_add_further_odd_values(name, change, message):
    async with stored_object(name) as send:
        read = await send("get")
        with pytest.raises(StatusError, match=message):
            await send("update", document=read | change(read))
