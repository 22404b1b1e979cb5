"""Follows all objects that a user may read: lists and watches each resource as this user."""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

import aiohttp

from minik8s.tools.timeline.change_attribution import ChangeAuthorTracker
from minik8s.tools.ui.live_objects import LiveObjects, ObjectKey
from minik8s.tools.ui.live_timeline import LiveTimeline
from minik8s.tools.ui.permission_filter import ReadableScope
from minik8s.tools.ui.user_api import ApiResource, RequestRefused, UserApiClient

_UNREADABLE_CODES = (403, 404, 405)  # forbidden, gone, or not a list
_EXPIRED = 410
_TOO_MANY_REQUESTS = 429
_RETRY_S = 0.25
_DISCOVER_EVERY_S = 30.0
_EXTENSION_RESOURCES = {"customresourcedefinitions.apiextensions.k8s.io", "apiservices.apiregistration.k8s.io"}
"""Resources whose objects add further resources."""
_CURRENT_REVISION = 0  # in place of a revision of the store: whichever is the newest

Unreachable = OSError, aiohttp.ClientError, TimeoutError


async def readable_resources(
    api: UserApiClient, resources: Iterable[ApiResource], namespace: str
) -> dict[ReadableScope, ApiResource]:
    """Return what the user may list: resources everywhere, or else in this namespace.

    Raises RequestRefused if the API server is too busy to say so.
    """
    readable: dict[ReadableScope, ApiResource] = {}
    for resource in resources:
        # One after the other, as an API server limits how many requests of a user it handles at once.
        candidates = ("", namespace) if resource.is_namespaced else ("",)  # "" stands for all namespaces.
        for scope_namespace in candidates:
            if await _is_readable(api, resource.list_path(scope_namespace)):
                readable[ReadableScope(resource.qualified_name, scope_namespace)] = resource
                break
    return readable


async def _is_readable(api: UserApiClient, path: str) -> bool:
    try:
        await api.get_bytes(path, limit="1")
    except RequestRefused as error:
        if error.code not in _UNREADABLE_CODES:
            raise
        return False
    return True


class ApiObjectWatcher:
    """Adds the changes of objects to a live timeline."""

    def __init__(
        self,
        api: UserApiClient,
        scopes: dict[ReadableScope, ApiResource],
        namespace: str,
        objects: LiveObjects,
        timeline: LiveTimeline,
        now_ms: Callable[[], float],
    ) -> None:
        """Follows what is in `scopes`, and resources that appear later. `namespace` is that of the user's context."""
        self._api = api
        self._scopes = scopes
        self._namespace = namespace
        self._objects = objects
        self._timeline = timeline
        self._now_ms = now_ms
        self._authors = ChangeAuthorTracker()
        self._has_new_resources = asyncio.Event()

    async def run(self, revision: int = _CURRENT_REVISION) -> None:
        """Follow the changes after a revision of the store, or from now on, until cancelled."""
        async with asyncio.TaskGroup() as group:
            for scope, resource in self._scopes.items():
                group.create_task(self._list_and_watch(scope, resource, revision))
            while True:
                await self._wait_for_next_discovery()
                try:
                    new_scopes = await self._discover_new_scopes()
                except (*Unreachable, RequestRefused):
                    continue
                self._scopes.update(new_scopes)
                for scope, resource in new_scopes.items():
                    group.create_task(self._list_and_watch(scope, resource))

    async def _wait_for_next_discovery(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(_DISCOVER_EVERY_S):
                await self._has_new_resources.wait()
        self._has_new_resources.clear()
        await asyncio.sleep(_RETRY_S)  # until the resources of a new definition are served

    async def _discover_new_scopes(self) -> dict[ReadableScope, ApiResource]:
        watched = {scope.resource for scope in self._scopes}
        served = await self._api.discover_resources()
        unwatched = [resource for resource in served if resource.qualified_name not in watched]
        return await readable_resources(self._api, unwatched, self._namespace)

    async def _list_and_watch(
        self, scope: ReadableScope, resource: ApiResource, list_revision: int = _CURRENT_REVISION
    ) -> None:
        """Follow a resource until it cannot be read any more. Only the first list is at `list_revision`."""
        watch_revision = ""  # empty while a list is needed
        while True:
            try:
                if not watch_revision:
                    watch_revision = await self._list(scope, resource, list_revision)
                list_revision = _CURRENT_REVISION
                watch_revision = await self._watch(scope, resource, watch_revision)
            except RequestRefused as error:
                if error.code in _UNREADABLE_CODES:
                    self._scopes.pop(scope, None)
                    return
                if error.code == _EXPIRED:
                    watch_revision = ""
                if error.code != _TOO_MANY_REQUESTS:  # The revision is compacted, or the API has another store.
                    list_revision = _CURRENT_REVISION
                await asyncio.sleep(_RETRY_S)
            except Unreachable:
                await asyncio.sleep(_RETRY_S)

    async def _list(self, scope: ReadableScope, resource: ApiResource, at_revision: int) -> str:
        """Bring all objects of a resource to their state at a revision. Returns the revision of the list."""
        query = {"resourceVersion": str(at_revision), "resourceVersionMatch": "Exact"} if at_revision else {}
        listed = await self._api.get(resource.list_path(scope.namespace), **query)
        items = listed.get("items") or []
        revision = str(listed["metadata"]["resourceVersion"])
        for key in self._objects.keys_absent_from_list_result(resource.qualified_name, scope.namespace, items):
            self._delete_object(key, int(revision))
        for item in items:
            self._put_object(resource, item, is_new=False, is_listed=True)
        return revision

    async def _watch(self, scope: ReadableScope, resource: ApiResource, revision: str) -> str:
        """Follow changes until the watch ends. Returns the revision at which the next one continues."""
        async for event in self._api.watch(resource.list_path(scope.namespace), revision):
            item = event["object"]
            if event["type"] == "ERROR":
                raise RequestRefused(int(item.get("code", 0)), str(item.get("message", "")))
            metadata = item["metadata"]
            revision = str(metadata["resourceVersion"])
            if event["type"] == "DELETED":
                key = ObjectKey(resource.qualified_name, metadata.get("namespace", ""), metadata["name"])
                self._delete_object(key, int(revision))
            elif event["type"] != "BOOKMARK":
                self._put_object(resource, item, is_new=event["type"] == "ADDED")
            if resource.qualified_name in _EXTENSION_RESOURCES:
                self._has_new_resources.set()
        return revision

    def _put_object(
        self, resource: ApiResource, item: dict[str, Any], *, is_new: bool, is_listed: bool = False
    ) -> None:
        # The items of a list have neither kind nor version.
        item = {"apiVersion": resource.group_version, "kind": resource.kind} | item
        uid = item["metadata"].get("uid", "")
        author = self._authors.next_author(uid, item, is_new=is_new, follows_gap=is_listed)
        identity, change = self._objects.put(resource.name, item, self._now_ms(), is_new=is_new)
        if identity:
            self._timeline.add_object(identity)
        if change:
            self._timeline.add_change(change, author)

    def _delete_object(self, key: ObjectKey, revision: int) -> None:
        if change := self._objects.delete(key, revision, self._now_ms()):
            self._timeline.add_change(change, None)
