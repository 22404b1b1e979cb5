"""Plays a story on a control plane without kubelets, and takes a snapshot after each step."""

import asyncio

import msgspec

from minik8s.api.documents import Document
from minik8s.api.request import Request
from minik8s.client.transport import Transport
from minik8s.kit.time.clock import Clock
from tests.conformance.controllers import stories
from tests.conformance.controllers.actions import OBSERVED_GROUPS, StoryActions
from tests.conformance.controllers.observation import StoryObserver

# The stories were recorded without this score.
SCHEDULER_CONFIGURATION = b"""
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles: [{plugins: {multiPoint: {disabled: [{name: NodeResourcesBalancedAllocation}]}}}]
"""


async def play(seed: int, transport: Transport, clock: Clock, *, step_s: float) -> list[Document]:
    """Returns the snapshots. The controllers get `step_s` for each step."""
    observer = StoryObserver()
    actions = StoryActions(seed, transport, observer, clock)

    async def watch(plural: str) -> None:
        stream = await transport.watch(Request("watch", OBSERVED_GROUPS[plural], "v1", plural, actions.name))
        async for event in stream:
            if event.type != "BOOKMARK":
                observer.see(plural, event.type, msgspec.json.decode(event.object))

    snapshots = []
    async with asyncio.TaskGroup() as tasks:
        watches = [tasks.create_task(watch(plural)) for plural in OBSERVED_GROUPS]
        await actions.prepare()
        await asyncio.sleep(step_s)
        for action, *arguments in stories.story(seed):
            code = await getattr(actions, action)(*arguments)
            await asyncio.sleep(step_s)
            snapshots.append(observer.snapshot(code))
            actions.step += 1
        for task in watches:
            task.cancel()
    return snapshots
