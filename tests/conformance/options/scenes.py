"""Sends the requests of `cases` to an API server, and describes the answer and the effect of each in one line."""

import contextlib
import itertools
import json
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from typing import Any

import aiohttp
from aiohttp import web
from yarl import URL

from minik8s.api.documents import Document
from minik8s.api.request import APPLY_PATCH, JSON, MERGE_PATCH
from tests.conformance.options.cases import Case
from tests.control.apiserver.serving import World, kubelet, pod_on_node

_TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"
_STREAMS = ("log", "exec", "attach", "portforward")
_UPGRADE = {"Connection": "Upgrade", "Upgrade": "SPDY/3.1", "X-Stream-Protocol-Version": "v4.channel.k8s.io"}


async def observe_all(world: World, session: aiohttp.ClientSession, cases: list[Case]) -> dict[str, str]:
    """Returns what happens for each case. The API server must trust the kubelets of `world`."""
    scene = Scene(session)
    async with kubelet(world, scene.serve_as_kubelet) as port:
        await pod_on_node(session, port)
        return {str(case): await scene.observe(case) for case in cases}


class Scene:
    """A namespace with the objects `a`, `b` and `c`. It is replaced when a request has changed them."""

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session
        self._numbers = itertools.count()
        self._verb = ""  # for which the objects were made; empty if they have changed since
        self._path = ""
        self._values: dict[str, str] = {}
        self._state = ""
        self._is_watched = False  # Watches change `a`, which matters only to reads from a revision.
        self._kubelet_query = "nothing"

    async def observe(self, case: Case) -> str:
        """Returns the answer to a request, and its effect."""
        if case.verb in _STREAMS:
            return await self._observe_stream(case)
        if case.verb != self._verb or (self._is_watched and "{revision}" in case.query):
            await self._set_up(case.verb)
        async with self._send_case(case) as response:
            if response.status == 200 and _is_watch(case):
                return f"200 {await self._read_events(case, response)}"
            answer = _describe_answer(response, await response.text())
        if response.method == "GET" or (state := await self._read_state()) == self._state:
            return answer
        self._verb = ""
        return f"{answer} => {state}"

    async def serve_as_kubelet(self, request: web.Request) -> web.Response:
        """Notes the query that the API server sends. It refuses streams, whose options it has seen by then."""
        query = {name: ",".join(request.query.getall(name)) for name in sorted(request.query)}
        if "sinceTime" in query:
            query["sinceTime"] = datetime.fromisoformat(query["sinceTime"]).astimezone(UTC).isoformat()
        self._kubelet_query = "&".join(f"{name}={value}" for name, value in query.items())
        return web.Response(status=403 if "Upgrade" in request.headers else 200)

    async def _observe_stream(self, case: Case) -> str:
        self._kubelet_query = "nothing"
        url = URL(f"/api/v1/namespaces/default/pods/p/{case.verb}?{case.query}", encoded=True)
        method, headers = ("GET", {}) if case.verb == "log" else ("POST", _UPGRADE)
        async with self._session.request(method, url, headers=headers) as response:
            return f"{_describe_answer(response, await response.text())}, the kubelet gets {self._kubelet_query}"

    async def _set_up(self, verb: str) -> None:
        namespace = f"scene-{next(self._numbers)}"
        await self._call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        has_pods = verb in ("delete", "deletecollection", "evict")
        is_read = verb in ("get", "list", "table", "watch", "watch-path")
        self._path = f"/api/v1/namespaces/{namespace}/{'pods' if has_pods else 'configmaps'}"
        content = {"spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "i"}]}}
        names = "cba" if is_read else "ba" if verb == "deletecollection" else "a"
        for name in names:
            document = {"metadata": {"name": name, "labels": {"name": name}}}
            document |= content if has_pods else {"data": {"key": "old"}}
            metadata = (await self._call("POST", f"{self._path}?fieldManager=first", document))["metadata"]
            if name == "b" or names == "a":  # Of several objects, one is newer than the revision.
                self._values = {"{uid}": metadata["uid"], "{revision}": metadata["resourceVersion"]}
        if is_read or verb == "deletecollection":
            self._values["{token}"] = (await self._call("GET", f"{self._path}?limit=1"))["metadata"]["continue"]
        self._state = await self._read_state()
        self._verb = verb
        self._is_watched = False

    @contextlib.asynccontextmanager
    async def _send_case(self, case: Case) -> AsyncIterator[aiohttp.ClientResponse]:
        query, body = case.query, case.body
        for placeholder, value in self._values.items():
            query = query.replace(placeholder, value)
            body = body.replace(placeholder, value)
        changed = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"key": "new"}}
        unknown = changed | {"unknown": 1}
        eviction = '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}, "deleteOptions": %s}'
        method, path, data = {
            "get": ("GET", f"{self._path}/a?", ""),
            "watch": ("GET", f"{self._path}?watch=true&", ""),
            "watch-path": ("GET", f"{self._path.replace('/v1/', '/v1/watch/')}?", ""),
            "create": ("POST", f"{self._path}?", json.dumps(unknown | {"metadata": {"name": "new"}})),
            "update": ("PUT", f"{self._path}/a?", json.dumps(unknown)),
            "patch": ("PATCH", f"{self._path}/a?", json.dumps(unknown)),
            "apply": ("PATCH", f"{self._path}/a?", json.dumps(changed)),
            "delete": ("DELETE", f"{self._path}/a?", body),
            "deletecollection": ("DELETE", f"{self._path}?", body),
            "evict": ("POST", f"{self._path}/a/eviction?", eviction % (body or "null")),
        }.get(case.verb, ("GET", f"{self._path}?", ""))
        headers = {
            "Content-Type": {"patch": MERGE_PATCH, "apply": APPLY_PATCH}.get(case.verb, JSON),
            "Accept": _TABLE if case.verb == "table" else JSON,
            "User-Agent": "agent/1",
        }
        url = URL(path + query, encoded=True)
        async with self._session.request(method, url, data=data or None, headers=headers) as response:
            yield response

    async def _read_events(self, case: Case, response: aiohttp.ClientResponse) -> str:
        """Returns the events of a watch, up to a change of `a` that is made after it has begun."""
        if "timeoutSeconds=-" in case.query:
            await response.read()  # How many events arrive before the end is a matter of chance.
            return "ends"
        self._is_watched = True
        change = {"data": {"key": str(next(self._numbers))}}
        await self._call("PATCH", f"{self._path}/a", change)
        events = []
        async for line in response.content:
            event = json.loads(line)
            metadata = event["object"]["metadata"]
            if event["object"].get("data") == change["data"]:
                break
            if event["type"] != "BOOKMARK" or "annotations" in metadata:  # The others come with time.
                events.append(f"{event['type']} {metadata.get('name') or event['object'].get('code', '')}".strip())
        await self._read_state()  # Now the watch cache has the change.
        return f"[{', '.join(events)}]"

    async def _read_state(self) -> str:
        return "; ".join(map(_describe_object, (await self._call("GET", self._path))["items"])) or "none"

    async def _call(self, method: str, path: str, document: Document | None = None) -> Any:
        headers = {"Content-Type": MERGE_PATCH if method == "PATCH" else JSON}
        async with self._session.request(method, path, json=document, headers=headers) as response:
            assert response.ok, await response.text()
            return await response.json()


def _is_watch(case: Case) -> bool:
    """Whether the answer is read as a watch. If the server lists instead, `_read_events` fails."""
    if case.verb == "list" and case.query.startswith("watch="):
        return not case.query.lower().startswith(("watch=false", "watch=0"))
    return case.verb.startswith("watch")


def _describe_answer(response: aiohttp.ClientResponse, text: str) -> str:
    words = [str(response.status)]
    document = json.loads(text) if text.startswith("{") else {}
    if not response.ok:
        causes = document.get("details", {}).get("causes", ())
        return " ".join([*words, *(cause["field"] for cause in causes if "field" in cause)])
    words.append(document.get("kind", "text"))
    words += [item["metadata"]["name"] for item in document.get("items", ())]
    words += [(row["object"] or {}).get("kind", "None") for row in document.get("rows", ())]
    words += [name for name in ("continue", "remainingItemCount") if document.get("metadata", {}).get(name)]
    if text.startswith("{\n"):
        words.append("indented")
    # Upstream ignores that option silently.
    if any("dryRun in the query is ignored" not in text for text in response.headers.getall("Warning", ())):
        words.append("warning")
    return " ".join(words)


def _describe_object(document: Document) -> str:
    metadata = document["metadata"]
    words = [metadata["name"], *metadata.get("finalizers", ())]
    if "deletionTimestamp" in metadata:
        words.append(f"grace={metadata['deletionGracePeriodSeconds']}")
    if "data" in document:
        words.append(document["data"]["key"])
        words += sorted(entry["manager"] for entry in metadata["managedFields"])
    return " ".join(words)
