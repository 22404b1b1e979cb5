"""Sends the status of a pod to the API server, and deletes the pod there when it has ended.

It runs beside the pod's worker and never delays it. Only the newest status is sent: while the API server cannot be
reached, later ones replace it. A pod that starts within `STARTING_S` is reported once, when it runs.
"""

import asyncio
import random
from contextlib import suppress
from typing import Any, Protocol

import msgspec

from minik8s.api.core_v1 import PODS, Pod
from minik8s.api.errors import StatusError
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import ObjectMeta, document_of
from minik8s.api.request import STRATEGIC_MERGE_PATCH
from minik8s.client.client import Client
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.data.compact_event import CompactEvent
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

STARTING_S = 0.25
"""How long the status of a pod that is being started or ended waits for the next one."""
SIMULATED_STARTING_S = 5.0
"""The same on simulated nodes, whose pods start at once unless the machine is overloaded."""

_STARTING = ({"reason": "ContainerCreating"}, {"reason": "PodInitializing"})


class _RevisionMetadata(msgspec.Struct):
    """The resourceVersion in the metadata of a pod."""

    resourceVersion: str = ""


class _PodRevision(msgspec.Struct):
    """The only part of the response to a status patch that a StatusManager needs."""

    metadata: _RevisionMetadata


_POD_REVISIONS = PODS.read_as(_PodRevision)


class StatusReporter(Protocol):
    """The interface that takes status reports of a pod."""

    def show(self, status: dict[str, Any]) -> None:
        """Takes the pod's current status."""

    def delete(self) -> None:
        """Notes that nothing of the pod is left."""

    def is_shown(self, pod: Pod) -> bool:
        """Returns whether this state of the pod in the API is newer than the last status, which was sent."""

    async def run(self) -> None:
        """Sends reports until cancelled, or until everything is sent after `delete`."""


class StatusManager:
    """Sends the status of one pod to the API server: `run` sends what `show` and `delete` have requested."""

    def __init__(self, client: Client, pod: Pod, *, rng: random.Random, starting_s: float = STARTING_S) -> None:
        assert pod.metadata is not None
        self._client = client
        self._meta = pod.metadata
        self._starting_s = starting_s
        self._backoff = Backoff(rng, first_s=0.2, max_s=5.0)
        self._desired: dict[str, Any] | None = None
        self._sent: dict[str, Any] | None = None
        # A pod of an earlier kubelet usually has the right status already.
        self._former = pod.status if pod.status and pod.status.startTime else None
        self._revision = 0  # of the pod with the status that was sent last
        self._must_delete = False
        self._changed = CompactEvent()

    def show(self, status: dict[str, Any]) -> None:
        """Requests to send this status, if it is new."""
        if status != self._desired:
            self._desired = status
            self._changed.set()

    def is_shown(self, pod: Pod) -> bool:
        """As `StatusReporter`. Then another client has made any difference from the last status."""
        assert pod.metadata is not None
        return self._sent is self._desired and int(pod.metadata.resourceVersion or 0) >= self._revision

    def delete(self) -> None:
        """Requests to delete the pod from the API, after its last status was sent."""
        self._must_delete = True
        self._changed.set()

    async def run(self) -> None:
        """Sends until cancelled, or until the pod is deleted from the API."""
        while True:
            await self._changed.wait()
            if self._is_passing():
                await self._next_stage()
            self._changed.clear()
            try:
                await self._send()
            except StatusError as error:
                if _is_gone(error):
                    return
                if self._backoff.attempts > 3:
                    log.warning(
                        "cannot send the pod's status; retrying",
                        pod=self._name,
                        reason=error.reason,
                        error=error.message,
                    )
                self._changed.set()
                await asyncio.sleep(self._backoff.next_s())
            else:
                self._backoff.reset()
                if self._must_delete and not self._changed.is_set():
                    return

    def _is_passing(self) -> bool:
        """Whether the pod is starting, or has only a new generation, as when its deletion begins."""
        if self._must_delete or self._desired is None:
            return False
        return _is_starting(self._desired) or (
            self._sent is not None and _without_generations(self._sent) == _without_generations(self._desired)
        )

    async def _next_stage(self) -> None:
        """Waits for a status that is worth a request, for at most `starting_s`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(self._starting_s):
                while self._is_passing():
                    self._changed.clear()
                    await self._changed.wait()

    async def _send(self) -> None:
        status = self._desired
        former, self._former = self._former, None
        if former and status is not None and _is_applied(status, document_of(former)):
            self._sent = status
        if status is not None and status != self._sent:
            sent = await send_status(self._client, self._meta, status, _POD_REVISIONS)
            self._sent, self._revision = status, int(sent.metadata.resourceVersion or 0)
        if self._must_delete and status is self._desired:
            await self._client.delete(
                PODS,
                self._meta.name or "",
                namespace=self._meta.namespace or "",
                uid=self._meta.uid or "",
                grace_period_s=0,
            )

    @property
    def _name(self) -> str:
        return f"{self._meta.namespace}/{self._meta.name}"


def _is_starting(status: dict[str, Any]) -> bool:
    """Whether nothing of the pod has run, and nothing has failed."""
    containers = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
    return status.get("phase") == "Pending" and all(
        each["state"].get("waiting") in _STARTING and not each["lastState"] for each in containers
    )


def _without_generations(status: dict[str, Any]) -> dict[str, Any]:
    conditions = [each | {"observedGeneration": 0} for each in status.get("conditions") or ()]
    return status | {"observedGeneration": 0, "conditions": conditions}


def _is_applied(patch: dict[str, Any], document: dict[str, Any]) -> bool:
    """Whether a strategic merge patch of a status would certainly change nothing."""
    for name, value in patch.items():
        current = document.get(name)
        if name == "conditions":
            by_type = {condition["type"]: condition for condition in current or ()}
            is_same = all(_is_applied(condition, by_type.get(condition["type"], {})) for condition in value)
        elif isinstance(value, dict) and isinstance(current, dict):
            is_same = _is_applied(value, current)
        else:
            is_same = document_of(value) == current
        if not is_same:
            return False
    return True


def _is_gone(error: StatusError) -> bool:
    """Whether the pod was deleted, or replaced by another of the same name. The uid is a precondition.

    A deletion with another uid is a conflict, but a patch is invalid.
    """
    return error.reason in ("NotFound", "Conflict") or any(cause.field == "metadata.uid" for cause in error.causes)


async def send_status(client: Client, meta: ObjectMeta, status: dict[str, Any], kind: Kind[Any] = PODS) -> Any:
    """Updates the status of a pod in the API, with its uid as a precondition. Raises StatusError.

    Returns the pod in the model of `kind`.
    """
    return await client.patch(
        kind,
        meta.name or "",
        {"metadata": {"uid": meta.uid}, "status": _as_patch(status)},
        namespace=meta.namespace or "",
        patch_type=STRATEGIC_MERGE_PATCH,
        subresource="status",
    )


def _as_patch(status: dict[str, Any]) -> dict[str, Any]:
    """Returns a patch that merges conditions by type, so that those of other writers stay, and replaces addresses."""
    if not status["podIPs"]:
        return status
    return status | {"podIPs": [{"$patch": "replace"}, *status["podIPs"]]}
