"""No controller destroys an object for a reason that has ceased, or hits a successor of the same name."""

import pytest

from minik8s.api.core_v1 import NAMESPACES, SECRETS
from minik8s.client.unstructured import finalize
from minik8s.control.controllers.namespaces.namespace import NamespaceController
from tests.control.old_news import Scene, cases, play
from tests.sim.control.steered import in_virtual_time


class NamespaceContent(Scene):
    row, controllers, kind, namespace = "namespace._delete_all_of_kind", (NamespaceController,), SECRETS, "team"

    async def arrange(self, client):
        self.team = await client.create(NAMESPACES, {"metadata": {"name": "team"}})
        await client.create(SECRETS, {"metadata": {"name": "victim"}}, namespace="team")

    async def provoke(self, client):
        await client.delete(NAMESPACES, "team")

    async def cease(self, client):
        await finalize(client, NAMESPACES, "team", uid=self.team.metadata.uid, finalizer="kubernetes")
        await client.create(NAMESPACES, {"metadata": {"name": "team"}})

    async def replace(self, client):
        await self.remove(client)
        await finalize(client, NAMESPACES, "team", uid=self.team.metadata.uid, finalizer="kubernetes")
        await self.arrange(client)


@pytest.mark.parametrize(
    ("scene", "twist"), cases(*(each for each in Scene.__subclasses__() if each.__module__ == __name__))
)
@in_virtual_time
async def test_nothing_is_destroyed_on_old_news(scene, twist):
    await play(scene(), twist)
