"""The controller for CustomResourceDefinitions: sets their status, and deletes the objects of deleted definitions.

It runs in every API server, as upstream. All instances compute the same status from the same definitions. Each write is
guarded by the resourceVersion that it was computed from, so only the first one succeeds; the others are dropped.
"""

import asyncio
import random
from asyncio import sleep

import msgspec

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.client.transport import Transport
from minik8s.control.apiserver.extensions import crd_name_status
from minik8s.control.apiserver.extensions.definitions import CrdTracker, served_versions
from minik8s.control.apiserver.resource import Document
from minik8s.control.apiserver.resources.customresourcedefinition import (
    CLEANUP_FINALIZER,
    CUSTOMRESOURCEDEFINITIONS,
    ESTABLISHED,
    TERMINATING,
    find_condition,
    is_condition_true,
)
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock, timestamp

log = get_logger(__name__)

_PLACE = (CUSTOMRESOURCEDEFINITIONS.group, CUSTOMRESOURCEDEFINITIONS.version, CUSTOMRESOURCEDEFINITIONS.plural)
_REFUSED = frozenset({"Conflict", "NotFound"})  # Another API server was faster; its change triggers a reconciliation.


class _DeletionFailed(Exception):
    """Objects of a definition cannot be deleted. The message says why."""


class CrdController:
    """Sets the status of CustomResourceDefinitions, and deletes the objects of deleted definitions.

    It reconciles all definitions after each change of one.
    """

    def __init__(self, definitions: CrdTracker, api: Transport, *, clock: Clock, rng: random.Random) -> None:
        self._definitions = definitions
        self._api = api
        self._clock = clock
        self._rng = rng
        self._changed = asyncio.Event()
        definitions.listeners.append(self._changed.set)

    async def run(self) -> None:
        """Reconciles definitions until cancelled."""
        backoff = Backoff(self._rng, first_s=0.2, max_s=5.0)
        while True:
            await self._changed.wait()
            self._changed.clear()
            is_done = True
            for name in list(self._definitions.current):
                try:
                    is_done = await self._reconcile_definition(name) and is_done
                except StatusError as error:
                    if error.reason not in _REFUSED:
                        log.info("will retry the CustomResourceDefinition", name=name, error=error.message)
                        is_done = False
            if is_done:
                backoff.reset()
            else:
                await sleep(backoff.next_delay_s())
                self._changed.set()

    async def _reconcile_definition(self, name: str) -> bool:
        """Reconciles one definition. Returns False if it must be retried even if the definition does not change."""
        definition = self._definitions.current.get(name)
        if definition is None:
            return True
        if "deletionTimestamp" in definition["metadata"]:
            if CLEANUP_FINALIZER not in (definition["metadata"].get("finalizers") or ()):
                return True
            return await self._finalize_definition(definition)
        judged = crd_name_status.with_naming_status(
            definition, self._definitions.current.values(), timestamp(self._clock)
        )
        if judged != definition:
            await self._update_definition(judged, "status")
        return True

    async def _finalize_definition(self, definition: Document) -> bool:
        """Deletes the custom objects of a definition that is being deleted.

        Removes its finalizer when none are left.
        """
        now = timestamp(self._clock)
        terminating = find_condition(definition, TERMINATING)
        if terminating is None or terminating["reason"] == "InstanceDeletionPending":
            marked = msgspec.json.decode(msgspec.json.encode(definition))
            message = "CustomResource deletion is in progress"
            crd_name_status.set_condition(marked, TERMINATING, "True", "InstanceDeletionInProgress", message, now)
            await self._update_definition(marked, "status")
            return True  # This write triggers the next reconciliation.
        try:
            left = await self._delete_custom_objects(definition) if is_condition_true(definition, ESTABLISHED) else 0
        except _DeletionFailed as error:
            marked = msgspec.json.decode(msgspec.json.encode(definition))
            crd_name_status.set_condition(marked, TERMINATING, "True", "InstanceDeletionFailed", str(error), now)
            if marked != definition:
                await self._update_definition(marked, "status")
            return False
        if left:
            log.info("waiting for custom objects to be deleted", definition=definition["metadata"]["name"], left=left)
            return False
        freed = msgspec.json.decode(msgspec.json.encode(definition))
        freed["metadata"]["finalizers"] = [
            each for each in freed["metadata"]["finalizers"] if each != CLEANUP_FINALIZER
        ]
        await self._update_definition(freed, "")
        return True

    async def _delete_custom_objects(self, definition: Document) -> int:
        """Deletes every object of a definition. Returns how many still exist. Raises _DeletionFailed."""
        spec = definition["spec"]
        place = (spec["group"], served_versions(definition)[0], spec["names"]["plural"])
        errors: dict[str, None] = {}
        for item in await self._list_objects(Request("list", *place)):
            metadata = item["metadata"]
            if "deletionTimestamp" in metadata:
                continue
            where = metadata.get("namespace", ""), metadata["name"]
            try:
                await self._api.call(Request("delete", *place, *where))
            except StatusError as error:
                if error.reason != "NotFound":
                    errors[error.message] = None
        if errors:
            raise _DeletionFailed(f"could not issue all deletes: {', '.join(errors)}")
        return len(await self._list_objects(Request("list", *place, query={"limit": "1"})))

    async def _list_objects(self, request: Request) -> list[Document]:
        try:
            listed = await self._api.call(request)
        except StatusError as error:
            raise _DeletionFailed(f"could not list instances: {error.message}") from error
        items: list[Document] = msgspec.json.decode(listed.body)["items"]
        return items

    async def _update_definition(self, definition: Document, subresource: str) -> None:
        body = msgspec.json.encode(definition)
        name = definition["metadata"]["name"]
        await self._api.call(Request("update", *_PLACE, name=name, subresource=subresource, body=body))
