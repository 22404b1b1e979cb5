"""kr8s, which learns what there is by discovery: objects, patches, its watch."""

import asyncio
import json
from collections.abc import Coroutine
from typing import Any

import httpx
import kr8s
import pytest
from kr8s.asyncio import Api
from kr8s.asyncio.objects import ConfigMap, Deployment

from tests.conformance.clients.world import World, deployment_with_port

pytestmark = pytest.mark.long

DEATH = (httpx.HTTPError, kr8s.ServerError, kr8s.APITimeoutError, OSError)


def run(coroutine: Coroutine[Any, Any, None]) -> None:
    asyncio.run(asyncio.wait_for(coroutine, 120))


async def api_of(world: World, namespace: str) -> Api:
    return await kr8s.asyncio.api(kubeconfig=str(world.kubeconfig()), namespace=namespace)


def configmap(name: str, api: Api, namespace: str) -> ConfigMap:
    return ConfigMap({"metadata": {"name": name, "namespace": namespace}, "data": {"x": "1"}}, api=api)


def test_kr8s_creates_patches_scales_lists_and_deletes_a_deployment(world: World, namespace: str):
    async def scenario() -> None:
        api = await api_of(world, namespace)
        web = Deployment(deployment_with_port("web") | {"metadata": {"name": "web", "namespace": namespace}}, api=api)
        await web.create()
        assert web.metadata.uid
        await web.patch({"spec": {"paused": True}})
        assert web.spec.paused is True
        await web.patch([{"op": "remove", "path": "/spec/paused"}], type="json")
        assert "paused" not in web.spec
        # A strategic merge is not among its own ways; a call of the API is.
        sidecar = {"spec": {"template": {"spec": {"containers": [{"name": "d", "image": "j"}]}}}}
        strategic = {
            "content": json.dumps(sidecar),
            "headers": {"Content-Type": "application/strategic-merge-patch+json"},
        }
        at = {"version": web.version, "url": "deployments/web", "namespace": namespace}
        async with api.call_api("PATCH", **at, **strategic) as answer:
            containers = answer.json()["spec"]["template"]["spec"]["containers"]
        assert {container["name"] for container in containers} == {"c", "d"}
        await web.scale(3)
        assert web.replicas == 3
        await web.label({"tier": "front"})
        found = [item.name async for item in api.get("deployments", label_selector="tier=front", namespace=namespace)]
        assert found == ["web"]
        await web.delete()
        assert not await web.exists()

    run(scenario())


def test_watch_from_an_expired_resource_version_returns_410(world: World, namespace: str):
    async def scenario() -> None:
        api = await api_of(world, namespace)
        await configmap("a", api, namespace).create()
        call = {"namespace": namespace, "params": {"watch": "true", "resourceVersion": "1"}, "stream": True}
        async with api.call_api("GET", version="v1", url="configmaps", **call) as answer:
            lines = [line async for line in answer.aiter_lines()]
        assert '"code":410' in lines[0]
        async for event, item in api.watch("configmaps", namespace=namespace):
            assert event == "ADDED"
            if item.name == "a":
                return

    run(scenario())


def test_requests_and_watch_continue_after_an_api_server_is_killed(world: World, namespace: str):
    async def scenario() -> None:
        api = await api_of(world, namespace)
        seen: set[str] = set()

        async def follow() -> None:
            while "z" not in seen:
                try:
                    async for _, item in api.watch("configmaps", namespace=namespace):
                        seen.add(item.name)
                        if item.name == "z":
                            return
                except DEATH:
                    await asyncio.sleep(0.1)

        async def make(name: str) -> None:
            while True:
                try:
                    await configmap(name, api, namespace).create()
                except DEATH:
                    await asyncio.sleep(0.1)
                else:
                    return

        follower = asyncio.ensure_future(follow())
        for name in ("x", "y"):
            with world.one_server_dead():
                await make(name)
        await make("z")
        await follower
        assert seen >= {"x", "y", "z"}

    run(scenario())
