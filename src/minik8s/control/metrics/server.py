"""The component `metrics`: an extension API server for metrics.k8s.io, as metrics-server.

    kubelets ──/metrics/resource──▶ scraper ─▶ usage ─▶ documents ──▶ apiserver ──▶ kubectl top, autoscaler

Only front proxies (API servers) can connect, with a client certificate. They name the user in X-Remote-* headers, and a
SubjectAccessReview decides whether the user may read. The server watches nothing: it lists nodes or pods when a request
needs them.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Mapping
from urllib.parse import unquote

import msgspec
from aiohttp import web
from prometheus_client import CollectorRegistry

from minik8s.api import errors
from minik8s.api.core_v1 import NODES, PODS
from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.query import RequestQuery
from minik8s.client.client import Client
from minik8s.client.delegated_access import AuthenticatedUser, DelegatingAuthorizer
from minik8s.client.unstructured import PartialObject, metadata_kind
from minik8s.control.metrics import metrics_objects
from minik8s.control.metrics.scraper import Scraper
from minik8s.control.metrics.usage import ResourceUsageStore
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.subject import identity_of_peer
from minik8s.kit.crypto.tls import client_context, server_context
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.health import Check
from minik8s.kit.time.clock import Clock

_ROOT = f"/apis/{metrics_objects.API_VERSION}"
_EXTRA_HEADER_PREFIX = "x-remote-extra-"

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


class Config(msgspec.Struct, frozen=True):
    """The settings of a metrics server."""

    identity: Identity  # of the HTTPS server; its CA signs the certificates of front proxies
    kubelet_identity: Identity  # the client certificate for kubelets
    bind_address: str = "127.0.0.1"
    secure_port: int = 4443
    allowed_names: tuple[str, ...] = ()  # of front proxies; none: any certificate of the CA
    resolution_s: float = 15.0  # interval between two scrapes of a kubelet


class MetricsServer:
    """Scrapes the kubelets and serves the API metrics.k8s.io over HTTPS."""

    name = "metrics"

    def __init__(self, config: Config, client: Client, *, clock: Clock) -> None:
        self.registry = CollectorRegistry()
        self.listening = asyncio.Event()
        self._config = config
        self._client = client
        self._clock = clock
        self._delegation = DelegatingAuthorizer(client, clock=clock)
        self._usages = ResourceUsageStore()

    def checks(self) -> Mapping[str, Check]:
        """Returns the checks of /readyz."""
        return {"listening": lambda: None if self.listening.is_set() else "not listening yet"}

    async def run(self) -> None:
        """Scrapes and serves until cancelled. Raises StartError."""
        server_tls, kubelet_tls = await asyncio.to_thread(_tls_contexts, self._config)
        config = self._config
        self._scraper = Scraper(
            self._client, self._usages, tls=kubelet_tls, resolution_s=config.resolution_s, clock=self._clock
        )

        app = web.Application(middlewares=[self._auth_middleware])
        app.add_routes([web.get(path, _serve_discovery) for path in metrics_objects.DISCOVERY])
        app.add_routes(
            [
                web.get(f"{_ROOT}/{{resource:nodes|pods}}", self._handle_list),
                web.get(f"{_ROOT}/{{resource:nodes}}/{{name}}", self._handle_get),
                web.get(f"{_ROOT}/namespaces/{{namespace}}/{{resource:pods}}", self._handle_list),
                web.get(f"{_ROOT}/namespaces/{{namespace}}/{{resource:pods}}/{{name}}", self._handle_get),
            ]
        )
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.5)
        await runner.setup()
        try:
            await web.TCPSite(runner, config.bind_address, config.secure_port, ssl_context=server_tls).start()
            self.listening.set()
            await self._scraper.run()
        except OSError as error:
            address = f"{config.bind_address}:{config.secure_port}"
            raise StartError(f"cannot listen on {address}: {error.strerror}; choose another --secure-port") from error
        finally:
            await runner.cleanup()

    @web.middleware
    async def _auth_middleware(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Authenticates and authorizes a request, and turns exceptions into a Status."""
        try:
            if request.path not in metrics_objects.DISCOVERY:
                await self._authorize(request)
            return await handler(request)
        except StatusError as error:
            return web.json_response(error.status(), status=error.code)
        except web.HTTPException as error:
            return web.json_response(StatusError("", error.reason, code=error.status).status(), status=error.status)

    async def _authorize(self, request: web.Request) -> None:
        """Checks that the user may read the requested metrics. Raises StatusError Unauthorized or Forbidden."""
        if not _is_from_front_proxy(request, self._config.allowed_names):
            raise StatusError("Unauthorized", "Unauthorized")
        caller = caller_of(request.headers)
        resource = request.match_info.get("resource", "")
        name = request.match_info.get("name", "")
        namespace = request.match_info.get("namespace", "")
        verb = "get" if name else "list"

        attributes = {
            "verb": verb,
            "group": metrics_objects.GROUP,
            "version": metrics_objects.VERSION,
            "resource": resource,
        }
        if name:
            attributes["name"] = name
        if namespace:
            attributes["namespace"] = namespace
        if not await self._delegation.allows(caller, attributes):
            scope = f'in the namespace "{namespace}"' if namespace else "at the cluster scope"
            group = metrics_objects.GROUP
            message = f'User "{caller.name}" cannot {verb} resource "{resource}" in API group "{group}" {scope}'
            raise errors.forbidden(resource, metrics_objects.GROUP, name, message)

    async def _handle_list(self, request: web.Request) -> web.Response:
        route = request.match_info
        options = RequestQuery(request.query.items()).options
        items = await self._list_metrics(
            route["resource"], route.get("namespace", ""), labels=options.labelSelector, fields=options.fieldSelector
        )
        return _build_response(request, metrics_objects.metrics_list(route["resource"], items), items)

    async def _handle_get(self, request: web.Request) -> web.Response:
        resource = request.match_info["resource"]
        name = request.match_info["name"]
        namespace = request.match_info.get("namespace", "")
        items = await self._list_metrics(resource, namespace, fields=f"metadata.name={name}")
        if not items:
            key = f"{namespace}/{name}" if namespace else name
            raise errors.not_found(resource, metrics_objects.GROUP, key)
        return _build_response(request, items[0], items)

    async def _list_metrics(
        self, resource: str, namespace: str, *, labels: str = "", fields: str = ""
    ) -> list[Document]:
        """Lists nodes or pods, and returns the metrics of those whose usage is known."""
        await self._scraper.wait_for_fresh_usage()
        kind = metadata_kind(PODS if resource == "pods" else NODES)
        listing = await self._client.list(kind, namespace=namespace, label_selector=labels, field_selector=fields)
        objects = sorted(listing.items, key=lambda obj: (obj.metadata.namespace or "", obj.metadata.name))
        return self._node_metrics(objects) if resource == "nodes" else self._pod_metrics(objects)

    def _node_metrics(self, nodes: list[PartialObject]) -> list[Document]:
        pairs = [(node, self._usages.node_usage(node.metadata.name)) for node in nodes]
        return [metrics_objects.node_metrics(node, usage, self._clock.now_s()) for node, usage in pairs if usage]

    def _pod_metrics(self, pods: list[PartialObject]) -> list[Document]:
        usages = self._usages.pod_usages()
        pairs = [(pod, usages.get((pod.metadata.namespace or "", pod.metadata.name))) for pod in pods]
        return [metrics_objects.pod_metrics(pod, usage, self._clock.now_s()) for pod, usage in pairs if usage]


def caller_of(headers: Mapping[str, str]) -> AuthenticatedUser:
    """Returns the user that a front proxy names in the request's headers."""
    items = list(headers.items())
    extra: dict[str, list[str]] = {}
    for name, value in items:
        if name.lower().startswith(_EXTRA_HEADER_PREFIX):
            extra.setdefault(unquote(name[len(_EXTRA_HEADER_PREFIX) :]).lower(), []).append(value)
    return AuthenticatedUser(
        headers.get("X-Remote-User", ""),
        tuple(value for name, value in items if name.lower() == "x-remote-group"),
        headers.get("X-Remote-Uid", ""),
        tuple((key, tuple(values)) for key, values in sorted(extra.items())),
    )


def _is_from_front_proxy(request: web.Request, allowed_names: tuple[str, ...]) -> bool:
    """Whether the client certificate is a front proxy's. TLS has already verified that the CA signed it."""
    return not allowed_names or identity_of_peer(request.transport).user in allowed_names


async def _serve_discovery(request: web.Request) -> web.Response:
    return web.json_response(metrics_objects.DISCOVERY[request.path])


def _build_response(request: web.Request, document: Document, items: list[Document]) -> web.Response:
    preferred_type = request.headers.get("Accept", "").partition(",")[0]
    wants_table = "as=Table" in preferred_type
    return web.json_response(metrics_objects.metrics_table(items) if wants_table else document)


def _tls_contexts(config: Config) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    """Returns the TLS contexts of the server and for kubelets. Raises StartError."""
    try:
        return server_context(config.identity, require_client=True), client_context(config.kubelet_identity)
    except (OSError, ssl.SSLError) as error:
        raise StartError(f"cannot use the certificates that the flags name: {error}") from error
