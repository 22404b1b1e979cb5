"""Stand-ins for servers whose pods run nothing."""

import pytest

from minik8s.api.errors import StatusError
from tests.control.apiserver.aggregation.scene import APISERVICES, SLICES, Scene, condition_of
from tests.control.apiserver.extensions.samples import call
from tests.control.apiserver.harness import ADMIN, scenario


@scenario
async def test_apiservice_backed_by_simulated_pods_is_available_without_resources(tmp_path):
    """Otherwise no namespace could end: what might be in it would not be known."""
    scene = Scene(tmp_path)
    async with scene.playing(has_running_pods=False) as server, scene.session(server) as session:
        await scene.register(server, selector={"app": "fruit"})
        assert "run no containers" in (await condition_of(server, "v1.fruit.example.org", "True"))["message"]
        accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
        async with session.get("/apis", headers={"Accept": accept}) as answer:
            groups = {item["metadata"]["name"]: item for item in (await answer.json())["items"]}
        assert groups["fruit.example.org"]["versions"] == [{"version": "v1", "freshness": "Current"}]
        async with session.get("/apis/fruit.example.org/v1") as answer:
            assert (await answer.json())["resources"] == []
        async with session.get("/apis/fruit.example.org/v1/fruits") as answer:
            assert answer.status == 503
        assert scene.extension.requests == []


@scenario
async def test_default_backend_responds_until_an_apiservice_replaces_it(tmp_path):
    scene = Scene(tmp_path)
    async with scene.playing(stands_in=True) as server, scene.session(server) as session:

        async def ask():
            async with session.get("/apis/fruit.example.org/v1/namespaces/a/fruits/apple") as answer:
                return answer.status

        assert await ask() == 200
        handler = server.api.as_user(ADMIN)
        with pytest.raises(StatusError, match="not found"):
            await call(handler, "get", APISERVICES, name="v1.fruit.example.org")
        await scene.register(server)
        slices = await call(handler, "list", SLICES, namespace="shop")
        for piece in slices["items"]:  # As when the pods of a manifest have not started.
            await call(handler, "delete", SLICES, namespace="shop", name=piece["metadata"]["name"])
        assert (await condition_of(server, "v1.fruit.example.org", "True"))["reason"] == "Passed"
        assert await ask() == 200
