"""A watch shows objects in the version that is asked for."""

import msgspec

from minik8s.api.request import Request
from tests.control.apiserver.extensions.samples import GADGETS, call, define, definition, gadget, version
from tests.control.apiserver.harness import ADMIN, local_api, scenario


@scenario
async def test_watch_converts_custom_objects_to_the_requested_api_version():
    async with local_api() as api:
        handler = api.as_user(ADMIN)
        await define(handler, definition(version(), version("v2", storage=False)))
        watcher = await handler.watch(Request("watch", "example.com", "v2", "gadgets"))
        await call(handler, "create", GADGETS, namespace="default", document=gadget("g"))
        async for event in watcher:
            document = msgspec.json.decode(event.object)
            assert (event.type, document["apiVersion"], document["spec"]) == (
                "ADDED",
                "example.com/v2",
                {"color": "red"},
            )
            break
        await watcher.close()
