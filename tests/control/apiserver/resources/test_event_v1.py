"""Events of their own group are those of the core group."""

import json

import pytest
from msgspec.structs import replace

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.resources.event_v1 import EVENTS_V1
from tests.control.apiserver.harness import ADMIN, local_api, scenario


def _events(verb, group, document=None, name=""):
    body = json.dumps(document).encode() if document else b""
    return Request(verb, group, "v1", "events", "default", name, body=body)


@scenario
async def test_event_created_in_events_k8s_io_is_readable_as_a_core_v1_event():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        event = {
            "metadata": {"name": "e", "namespace": "default"},
            "eventTime": "2026-11-20T10:00:00.000000Z",
            "regarding": {"kind": "Pod", "name": "p", "namespace": "default"},
            "note": "hello",
            "reason": "Because",
            "type": "Normal",
            "action": "Looking",
            "reportingController": "c",
            "reportingInstance": "i",
        }
        made = json.loads((await handler.call(_events("create", EVENTS_V1.group, event))).body)
        assert {name: made[name] for name in event if name != "metadata"} == {
            name: value for name, value in event.items() if name != "metadata"
        }
        core = json.loads((await handler.call(_events("get", "", name="e"))).body)
        assert (core["kind"], core["apiVersion"], core["message"]) == ("Event", "v1", "hello")
        assert (core["involvedObject"]["name"], core["reportingComponent"]) == ("p", "c")


@scenario
async def test_events_k8s_io_events_are_validated_more_strictly_than_core_events():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        older = {"metadata": {"name": "e"}, "deprecatedCount": 1, "regarding": {"namespace": "default"}}
        with pytest.raises(StatusError) as caught:
            await handler.call(_events("create", EVENTS_V1.group, older))
        assert [f"{cause.field}: {cause.message}" for cause in caught.value.causes] == [
            "eventTime: Required value",
            'type: Invalid value: "": has invalid value: ',
            'count: Invalid value: "": needs to be unset',
        ]
        core = {"metadata": {"name": "e"}, "count": 1, "involvedObject": {"namespace": "default"}, "reason": "Because"}
        await handler.call(_events("create", "", core))
        changed = json.loads((await handler.call(_events("get", EVENTS_V1.group, name="e"))).body) | {"reason": "None"}
        with pytest.raises(StatusError) as caught:
            await handler.call(_events("update", EVENTS_V1.group, changed, "e"))
        assert [cause.field for cause in caught.value.causes] == ["reason"]


@scenario
async def test_field_selectors_use_the_field_names_of_the_api_group():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        for name in ("a", "b"):
            regarding = {"namespace": "default", "name": name}
            event = {"metadata": {"name": name}, "involvedObject": regarding, "reportingComponent": f"{name}.io/c"}
            await handler.call(_events("create", "", event))
        for selector in ("regarding.name=b", "reportingController=b.io/c"):
            request = replace(_events("list", EVENTS_V1.group), query={"fieldSelector": selector})
            found = json.loads((await handler.call(request)).body)["items"]
            assert [each["metadata"]["name"] for each in found] == ["b"]
        with pytest.raises(StatusError, match="field label not supported"):
            await handler.call(replace(_events("list", EVENTS_V1.group), query={"fieldSelector": "source=a"}))
