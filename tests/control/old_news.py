"""Plays a destructive action against a component whose caches lag. Each row of the design page's table has a `Scene`.

    @pytest.mark.parametrize(("scene", "twist"), cases(ExpiredToken, ...))
    @in_virtual_time
    async def test_stale_state_causes_no_destructive_write(scene, twist):
        await play(scene(), twist)

The component sees the reason, and is frozen at a request. Its watches stop, the twist happens, and it goes on.
"""

import asyncio
import contextlib
import json
from collections.abc import Sequence
from typing import Any, ClassVar

import pytest

from minik8s.api import kinds
from minik8s.api.errors import StatusError
from minik8s.api.kind import Kind
from minik8s.api.request import Request
from minik8s.client.client import Client
from tests.sim.control.steered import SteeredTransport, settle, steered_controllers

NONE = "no twist"  # The victim must be destroyed. Otherwise, the other twists would prove nothing.
CEASED = "the reason has ceased"
SUCCESSOR_EARLY = "a successor before the first request"
SUCCESSOR_LATE = "a successor just before the write"


class Scene:
    """A victim, and the steps that give a component a reason to destroy it."""

    row: ClassVar[str]  # as in the table: `pod_gc.reconcile`
    controllers: ClassVar[Sequence[Any]] = ()
    kind: ClassVar[Kind[Any]]
    name = "victim"
    namespace = "default"
    wait_s: ClassVar[float] = 5.0  # from `provoke` until the component acts
    can_cease: ClassVar[bool] = True

    def running(self) -> contextlib.AbstractAsyncContextManager[tuple[Client, SteeredTransport]]:
        """Runs the component. Yields an administrator's client, and the component's transport."""
        return steered_controllers(*self.controllers)

    async def arrange(self, client: Client) -> None:
        """Prepares the scene while the component works freely."""

    async def provoke(self, client: Client) -> None:
        """Gives the reason. The component's requests wait meanwhile."""
        raise NotImplementedError

    async def cease(self, client: Client) -> None:
        """Takes the reason away."""
        raise NotImplementedError

    async def replace(self, client: Client) -> None:
        """Gives the victim's name to a successor, by default to a copy that is not being deleted."""
        document = await self.document(client)
        await self.remove(client)
        for field in ("uid", "resourceVersion", "deletionTimestamp", "deletionGracePeriodSeconds", "managedFields"):
            document["metadata"].pop(field, None)
        await client.create(self.kind, document)

    async def state(self, client: Client) -> Any:
        """Returns what the action would change."""
        document = await self.document(client)
        fields = ("uid", "deletionTimestamp", "deletionGracePeriodSeconds", "finalizers", "ownerReferences")
        return document and {field: document["metadata"].get(field) for field in fields}

    def is_action(self, request: Request) -> bool:
        """Whether a request is a write of the victim."""
        return request.verb not in ("get", "list") and (request.resource, request.name) == (self.kind.plural, self.name)

    async def document(self, client: Client) -> Any:
        """Returns the victim as the server has it, or None."""
        kind = self.kind
        request = Request("get", kind.group, kind.version, kind.plural, self.namespace * kind.namespaced, self.name)
        try:
            return json.loads((await client.transport.call(request)).body)
        except StatusError as error:
            assert error.reason == "NotFound"
            return None

    async def patch(self, client: Client, patch: Any, subresource: str = "") -> Any:
        """Patches the victim."""
        return await client.patch(self.kind, self.name, patch, namespace=self.namespace, subresource=subresource)

    async def remove(self, client: Client) -> None:
        """Removes the victim at once."""
        await self.patch(client, {"metadata": {"finalizers": None}})
        if await self.document(client):
            await client.delete(self.kind, self.name, namespace=self.namespace, grace_period_s=0)


def cases(*scenes: type[Scene]) -> list[Any]:
    """Returns each scene with each twist that is possible in it."""
    return [
        pytest.param(scene, twist, id=f"{scene.__name__}: {twist}")
        for scene in scenes
        for twist in (NONE, CEASED, SUCCESSOR_EARLY, SUCCESSOR_LATE)
        if twist != CEASED or scene.can_cease
    ]


async def play(scene: Scene, twist: str) -> None:
    """Asserts that the victim is destroyed without a twist, and that nothing is destroyed with one."""
    async with scene.running() as (client, transport):
        await scene.arrange(client)
        await settle()
        thawed = asyncio.Event()

        async def freeze(request: Request) -> None:
            if twist != SUCCESSOR_LATE or scene.is_action(request):
                await thawed.wait()

        transport.before = freeze
        await scene.provoke(client)
        await settle(scene.wait_s)
        with transport.lagging(*(kind.plural for kind in kinds.ALL.values()), scene.kind.plural):
            if twist == CEASED:
                await scene.cease(client)
            elif twist != NONE:
                await scene.replace(client)
            before = await scene.state(client)
            assert before is not None, "the scene has no victim"
            thawed.set()
            await settle(30)
            after = await scene.state(client)
        if twist == NONE:
            await settle(30)  # The action may have needed the event of an earlier write.
            assert await scene.state(client) != before, "the scene does not lead to the action"
        else:
            assert after == before
