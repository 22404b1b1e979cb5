"""The reverse proxy for Ingresses: finds the route of a request, and forwards it to a backend.

Bodies are streamed in both directions, at the speed of the slower side. Limits: lines of 8 KiB and 128 headers
(400), and the body size that the Ingress allows (413).
"""

from collections.abc import Callable

from multidict import CIMultiDict

from minik8s.node.ingress.http.exchange import (
    ClientRequest,
    ProxyResponse,
    grpc_refusal_response,
    refusal_response,
    text_response,
)
from minik8s.node.ingress.http.headers import parse_host_header
from minik8s.node.ingress.ingresses.annotations import IngressOptions
from minik8s.node.ingress.ingresses.cors import cors_headers
from minik8s.node.ingress.ingresses.routing_table import IngressRoute, RoutingTable
from minik8s.node.ingress.reverse_proxy.forwarding import build_backend_request, forward
from minik8s.node.ingress.reverse_proxy.paths import normalize
from minik8s.node.ingress.reverse_proxy.upstream import BackendTarget, UpstreamClient

_PROTOCOLS = {"HTTP": "HTTP", "HTTPS": "HTTPS", "GRPC": "H2C", "GRPCS": "H2"}


class ReverseProxy:
    """Forwards requests by the routing table that `table` returns when they arrive."""

    def __init__(self, table: Callable[[], RoutingTable], upstream: UpstreamClient, *, https_port: int) -> None:
        self._table = table
        self._upstream = upstream
        self._https_port = https_port

    async def serve(self, client: ClientRequest) -> ProxyResponse:
        """Handles one request."""
        response = await self._route_request(client)
        return grpc_refusal_response(response) if response.is_refusal and client.is_grpc else response

    async def _route_request(self, client: ClientRequest) -> ProxyResponse:
        try:
            authority = client.authority()
            target = client.path_and_query()
            host, path = parse_host_header(authority), normalize(target.partition("?")[0])
        except ValueError as error:
            return refusal_response(400, str(error))
        table = self._table()
        route = table.find_route(host, path)
        if route is None:
            # The same text as ingress-nginx's, which users know.
            return text_response(404, "default backend - 404")
        options = route.options
        if options.is_closed:
            return refusal_response(503)
        wants_tls = options.force_ssl_redirect or (options.ssl_redirect and table.has_tls(host))
        if wants_tls and not client.connection.has_tls:
            port = "" if self._https_port == 443 else f":{self._https_port}"
            return _redirect_response(308, f"https://{host}{port}{target}")
        if redirect := _redirect_from_annotations(options, f"{client.scheme}://{authority}", path, target):
            return redirect
        cors = cors_headers(options, client.headers.get("Origin", "")) if options.enable_cors else None
        if cors and client.method == "OPTIONS":
            return ProxyResponse(204, CIMultiDict(cors))
        response = await self._forward_to_backend(client, route, authority, path, target)
        if cors:
            response.headers.update(cors)
        return response

    async def _forward_to_backend(
        self, client: ClientRequest, route: IngressRoute, authority: str, path: str, target: str
    ) -> ProxyResponse:
        options = route.options
        if not options.allows_client(client.connection.client):
            return refusal_response(403)
        if options.proxy_body_size and int(client.headers.get("Content-Length", 0)) > options.proxy_body_size:
            return refusal_response(413)
        if not route.endpoints:
            return refusal_response(503)
        backend = BackendTarget(
            route.endpoints,
            _PROTOCOLS[options.backend_protocol],
            options.proxy_connect_timeout,
            options.proxy_read_timeout,
        )
        if options.rewrite_target and route.rule.is_regex:
            target = _rewrite_target(target, route, path)
        request = build_backend_request(client, options.upstream_vhost or authority, target, options.proxy_body_size)
        if options.x_forwarded_prefix:
            request.headers["X-Forwarded-Prefix"] = options.x_forwarded_prefix
        return await forward(client, self._upstream, backend, request)


def _redirect_from_annotations(options: IngressOptions, origin: str, path: str, target: str) -> ProxyResponse | None:
    """Returns the redirect that the annotations of an Ingress request; None if there is none."""
    if options.app_root and path == "/":
        return _redirect_response(302, origin + options.app_root)
    if options.temporal_redirect:
        return _redirect_response(
            options.temporal_redirect_code, options.temporal_redirect.replace("$request_uri", target)
        )
    if options.permanent_redirect:
        return _redirect_response(
            options.permanent_redirect_code, options.permanent_redirect.replace("$request_uri", target)
        )
    return None


def _redirect_response(status: int, url: str) -> ProxyResponse:
    return ProxyResponse(status, CIMultiDict({"Location": url}))


def _rewrite_target(target: str, route: IngressRoute, path: str) -> str:
    """Returns the path and query that a backend gets by `rewrite-target`."""
    query = target.partition("?")[2]
    rewritten = route.rule.rewrite(path, route.options.rewrite_target)
    return rewritten + (f"{'&' if '?' in rewritten else '?'}{query}" if query else "")
