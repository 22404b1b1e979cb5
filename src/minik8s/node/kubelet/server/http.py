"""The kubelet's HTTPS server, for the API server on behalf of kubectl, and for monitoring.

Logs are served here, streams by streams.py, metrics by stats.py. authorization.py authorizes requests.
"""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Callable, Container, Mapping, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Any

import msgspec
from aiohttp import web
from aiohttp.typedefs import Handler
from msgspec.structs import replace

from minik8s.api.core_v1 import Pod
from minik8s.api.documents import Document
from minik8s.api.meta_v1 import document_of
from minik8s.api.query import QueryOptions, RequestQuery
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.kit.time.shielded_wait import await_shielded
from minik8s.node.kubelet.logs.pod_logs import LogOptions, stream_log, stream_simulated_log
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.node.kubelet.runtime.runtime_view import ContainerView, PodView
from minik8s.node.kubelet.server.authorization import KubeletAuthorizer
from minik8s.node.kubelet.server.port_checks import KubeletPortChecker, ServiceReader
from minik8s.node.kubelet.server.router import KubeletRouter
from minik8s.node.kubelet.server.stats import KubeletStatsHandler
from minik8s.node.kubelet.server.streams import KubeletStreamHandler
from minik8s.node.kubelet.spec.pod_containers import find_container

log = get_logger(__name__)

SYSTEM_LOGS = Path("/var/log")
LINE_BYTES_MAX = 1024 * 1024  # a request's first line, which contains a command; the same limit as the API server's

_PULL_FAILURES = {
    "ErrImagePull": "image can't be pulled",
    "ImagePullBackOff": "trying and failing to pull image",
}


class KubeletHttpServer:
    """The HTTPS server of one node's kubelet.

    `find` returns a pod of this node by namespace and name, `pods` all of them. `component_logs` contains the logs of
    component pods by uid. `copied_pods` has the UIDs of pods that are copied from another cluster.
    `newest_status` returns the status that the kubelet has last computed for a uid, if any.
    """

    def __init__(
        self,
        *,
        cri: CriClient,
        find: Callable[[str, str], Pod | None],
        pods: Callable[[], list[Pod]],
        access: KubeletAuthorizer,
        stats: KubeletStatsHandler,
        clock: Clock,
        newest_status: Callable[[str], Document] = lambda uid: {},
        component_logs: Mapping[str, Path] = frozendict(),
        serves_system_logs: bool = True,
        copied_pods: Container[str] = (),
        read_service: ServiceReader | None = None,
    ) -> None:
        self._ports = KubeletPortChecker(cri, find, read_service)
        self._copied_pods = copied_pods
        self._cri = cri
        self._find = find
        self._pods = pods
        self._newest_status = newest_status
        self._clock = clock
        self._access = access
        self._stats = stats
        self._component_logs = component_logs
        self._has_system_logs = serves_system_logs and SYSTEM_LOGS.is_dir()
        self._streams = KubeletStreamHandler(cri, find, component_logs, copied_pods)

    async def start(
        self, host: str, port: int, context: ssl.SSLContext, router: KubeletRouter | None = None
    ) -> web.AppRunner:
        """Starts listening. The caller cleans up the runner. Raises StartError."""
        app = (router or KubeletRouter()).add_server(context, self)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.5, max_line_size=LINE_BYTES_MAX)
        await runner.setup()
        listening = asyncio.ensure_future(web.TCPSite(runner, host, port, ssl_context=context).start())
        try:
            await await_shielded(listening)  # Cancelled halfway, it would keep the port for good.
        except asyncio.CancelledError:
            await asyncio.wait([listening])
            await runner.cleanup()
            raise
        except OSError as error:
            await runner.cleanup()
            why = os.strerror(error.errno or 0)
            raise StartError(f"cannot listen on {host}:{port}: {why}; choose another --port") from error
        return runner

    def routes(self) -> list[web.AbstractRouteDef]:
        """Returns the routes, which are upstream's but for those of port_checks.py."""
        routes: list[web.AbstractRouteDef] = [
            web.get("/healthz", _serve_healthz),
            web.get("/pods", self._list_pods),
            web.get("/pods/", self._list_pods),
            web.get("/runningpods", self._list_running_pods),
            web.get("/runningpods/", self._list_running_pods),
        ]
        if self._has_system_logs:
            routes.append(web.static("/logs", SYSTEM_LOGS, show_index=True))
        routes.append(web.get("/containerLogs/{namespace}/{pod}/{container}", self._serve_logs))
        routes += [*self._streams.routes(), *self._stats.routes(), *self._ports.routes()]
        for verb in ("run", "debug", "checkpoint"):
            routes.append(web.route("*", f"/{verb}/{{rest:.*}}", _serve_not_implemented))
        return routes

    async def authorize(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Passes an authorized request on, or responds with 401, 403 or 503."""
        return await self._access.authorization_middleware(request, handler)

    async def _list_pods(self, request: web.Request) -> web.Response:
        return _pod_list_response(self._pods())

    async def _list_running_pods(self, request: web.Request) -> web.Response:
        """Returns the pods that the runtime runs, whether or not the API has them."""
        try:
            views = await self._cri.pod_views()
        except CriError as error:
            raise web.HTTPInternalServerError(text=f"container runtime: {error.message}\n") from error
        return _pod_list_response([_running_pod_document(view) for view in views.values() if view.ready_sandbox])

    async def _serve_logs(self, request: web.Request) -> web.StreamResponse:
        namespace, name, container_name = (request.match_info[key] for key in ("namespace", "pod", "container"))
        pod = self._find(namespace, name)
        if pod is None:
            raise web.HTTPNotFound(text=f'pod "{name}" not found on this node\n')
        if find_container(pod, container_name) is None:
            raise web.HTTPNotFound(text=f'container "{container_name}" not found in pod "{name}"\n')
        options = RequestQuery(request.query.items()).options
        selection = _log_selection(options, self._clock)
        uid = pod.metadata.uid
        if component_log := self._component_logs.get(uid):  # With the output of previous processes, too.

            async def component_exists() -> bool:
                return uid in self._component_logs

            statuses = self._newest_status(uid).get("containerStatuses") or []
            is_previous = bool(options.previous) and any("running" in status.get("state", {}) for status in statuses)
            follow = selection.follow and not is_previous
            plain_selection = replace(selection, is_plain=True, is_previous=is_previous, follow=follow)
            return await _send_log(request, stream_log(component_log, plain_selection, component_exists))

        if uid in self._copied_pods:
            raise web.HTTPBadRequest(text=f'pod "{name}" is copied from another cluster, without its logs\n')
        view = await self._find_container_attempt(pod, container_name, previous=options.previous)

        async def is_running() -> bool:
            try:
                latest = (await self._cri.pod_view(uid)).containers
            except CriError:
                return True  # the runtime is being restarted
            return any(container.id == view.id and container.state == "running" for container in latest)

        if not view.log_path:
            return await _send_log(request, stream_simulated_log(view.started_at_s, selection, is_running))
        return await _send_log(request, stream_log(Path(view.log_path), selection, is_running))

    async def _find_container_attempt(self, pod: Pod, container_name: str, *, previous: bool) -> ContainerView:
        """Returns the container attempt whose log is requested."""
        pod_name = pod.metadata.name
        try:
            attempts = (await self._cri.pod_view(pod.metadata.uid)).container_attempts(container_name)
        except CriError as error:
            raise web.HTTPServiceUnavailable(text=f"container runtime: {error.message}\n") from error
        if previous:
            pod_status = self._newest_status(pod.metadata.uid) or document_of(pod.status) or {}
            last_id = _last_state_container_id(pod_status, container_name)
            if ended := next((attempt for attempt in attempts if attempt.id == last_id), None):
                return ended
            text = f'previous terminated container "{container_name}" in pod "{pod_name}" not found\n'
            raise web.HTTPBadRequest(text=text)
        # As upstream, a container that is about to restart shows the log of its last run.
        started = [attempt for attempt in attempts if attempt.state != "created"]
        if not started:
            reason = waiting_reason(pod, container_name)
            text = f'container "{container_name}" in pod "{pod_name}" is waiting to start: {reason}\n'
            raise web.HTTPBadRequest(text=text)
        return started[0]  # the newest


async def _send_log(request: web.Request, chunks: AsyncIterator[bytes]) -> web.StreamResponse:
    response = web.StreamResponse(headers={"Content-Type": "text/plain"})
    try:
        async with aclosing(chunks):  # type: ignore[type-var]
            # Read before the headers are sent, so that a missing file can still become an error response.
            first_chunk = await anext(chunks, b"")
            await response.prepare(request)
            await response.write(first_chunk)
            async for chunk in chunks:
                await response.write(chunk)
        await response.write_eof()
    except FileNotFoundError as error:
        raise web.HTTPInternalServerError(text=f"the log file {error.filename} does not exist\n") from error
    except ConnectionError:
        log.debug("client closed the log request", path=request.path)
    return response


def _last_state_container_id(pod_status: Document, container_name: str) -> str:
    """Returns the id of the attempt in a container's lastState. While it waits to restart, that is the newest one."""
    for field in ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses"):
        for status in pod_status.get(field) or ():
            if status["name"] == container_name:
                terminated = (status.get("lastState") or {}).get("terminated") or {}
                return str(terminated.get("containerID", "")).rpartition("//")[2]  # It has the form RUNTIME://ID.
    return ""


def waiting_reason(pod: Pod, container_name: str) -> str:
    """Returns why a container has not started, as `kubectl logs` shows it. Pure."""
    waiting = None
    if pod.status:
        statuses = [
            *(pod.status.containerStatuses or []),
            *(pod.status.initContainerStatuses or []),
            *(pod.status.ephemeralContainerStatuses or []),
        ]
        states = [status.state for status in statuses if status.name == container_name and status.state]
        waiting = states[0].waiting if states else None
    reason = (waiting and waiting.reason) or "ContainerCreating"
    return _PULL_FAILURES.get(reason, reason)


def _pod_list_response(pods: Sequence[object]) -> web.Response:
    body = msgspec.json.encode({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": pods})
    return web.Response(body=body, content_type="application/json")


def _running_pod_document(view: PodView) -> dict[str, Any]:
    containers = [
        {"name": container.name, "image": container.image}
        for container in view.containers
        if container.state == "running"
    ]
    return {
        "metadata": {"name": view.name, "namespace": view.namespace, "uid": view.uid},
        "spec": {"containers": containers},
        "status": {},
    }


async def _serve_healthz(request: web.Request) -> web.Response:
    return web.Response(text="ok")


async def _serve_not_implemented(request: web.Request) -> web.Response:
    verb = request.path.split("/")[1]
    return web.Response(status=501, text=f"{verb} is not supported yet by minik8s's kubelet\n")


def _log_selection(options: QueryOptions, clock: Clock) -> LogOptions:
    """Returns what a log request selects. Raises HTTPBadRequest."""
    for name in ("sinceSeconds", "tailLines", "limitBytes"):
        if name in options.malformed or (getattr(options, name) or 0) < 0:
            raise web.HTTPBadRequest(text=f"{name} must be a whole number that is not negative\n")
    if why := options.malformed.get("sinceTime"):
        raise web.HTTPBadRequest(text=f"{why}\n")
    since_s = options.sinceTime.timestamp() if options.sinceTime else None
    return LogOptions(
        follow=options.follow,
        tail_lines=options.tailLines,
        since_s=since_s if options.sinceSeconds is None else clock.now_s() - options.sinceSeconds,
        timestamps=options.timestamps,
        limit_bytes=options.limitBytes,
    )
