"""Sends requests to the endpoints of a backend, and retries with another endpoint if that is safe.

If the connection fails, the endpoint has not received the request, so the next one is tried, up to three in all. If the
connection breaks later, the request may have been processed: then only idempotent requests are retried.
"""

import functools
import ssl
from typing import TYPE_CHECKING

import msgspec

from minik8s.kit.crypto import tls
from minik8s.kit.crypto.tls import context_trusting_ca
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.kit.time.clock import SystemClock
from minik8s.node.ingress.http.backend_call import BackendCall, BackendRequest, BackendStream
from minik8s.node.ingress.http.backend_tls_verification import ExpectedBackendIdentity, verifying_tls_context
from minik8s.node.ingress.http.connection import BackendAddress
from minik8s.node.ingress.http.exchange import Inform, ProxyResponse, RequestNotProcessed
from minik8s.node.ingress.http.headers import parse_host_header
from minik8s.node.ingress.reverse_proxy.backends import Endpoint
from minik8s.node.ingress.reverse_proxy.external_names import ExternalNameResolver

if TYPE_CHECKING:
    from minik8s.node.ingress.http.http1.client import Http1Client
    from minik8s.node.ingress.http.http2.client import Http2Client

TRIES_MAX = 3
_IDEMPOTENT = frozenset({"GET", "HEAD", "OPTIONS", "PUT", "DELETE", "TRACE"})


class BackendTarget(msgspec.Struct, frozen=True):
    """The endpoints for a request, and how they are reached."""

    endpoints: tuple[Endpoint, ...]
    protocol: str = "HTTP"
    """`HTTP` or `HTTPS`; `H2C` or `H2` for HTTP/2 without and with TLS."""
    connect_timeout_s: float = 5.0
    read_timeout_s: float = 60.0  # between two reads or writes; 0: no limit
    total_timeout_s: float = 0.0  # for the whole response of one endpoint; 0: no limit
    identity: ExpectedBackendIdentity | None = None
    """How certificates are verified; None: not at all, as with ingress-nginx."""


class UpstreamClient:
    """Sends requests to the endpoints of Services over reused connections, and retries with another endpoint.

    A connection is opened on the first request.
    """

    def __init__(self, names: ExternalNameResolver | None = None) -> None:
        self._names = names or ExternalNameResolver(SystemClock())
        self._turn = 0
        self._clients: tuple[Http1Client, Http2Client] | None = None

    async def aclose(self) -> None:
        """Closes all connections."""
        for client in self._clients or ():
            client.close()

    async def send_request(
        self, target: BackendTarget, request: BackendRequest, inform: Inform | None = None
    ) -> ProxyResponse:
        """Returns the response of the first endpoint that responds, with its body still to be read.

        Each request starts with another endpoint. Raises OSError, also TimeoutError, or ValueError for invalid headers.
        """
        self._turn += 1
        start = self._turn % len(target.endpoints)
        *firsts, last = [*target.endpoints[start:], *target.endpoints[:start]][:TRIES_MAX]
        for endpoint in firsts:
            try:
                return await self._send_to_endpoint(await self.resolve_endpoint(endpoint), target, request, inform)
            except OSError as error:
                if not _can_retry_request(request, error):
                    raise
        return await self._send_to_endpoint(await self.resolve_endpoint(last), target, request, inform)

    async def resolve_endpoint(self, endpoint: Endpoint) -> Endpoint:
        """Returns the endpoint with its name resolved. Raises OSError if it leads to this machine."""
        return Endpoint(await self._names.resolve(endpoint.ip), endpoint.port) if endpoint.is_name else endpoint

    async def _send_to_endpoint(
        self, endpoint: Endpoint, target: BackendTarget, request: BackendRequest, inform: Inform | None
    ) -> ProxyResponse:
        is_http2 = target.protocol in ("H2C", "H2") and not request.upgrade
        context, name = _tls_context_for(target, is_http2=is_http2), ""
        if target.identity:
            name = target.identity.hostname
        elif context and (is_http2 or request.upgrade):
            name = parse_host_header(request.authority)
        address = BackendAddress(
            endpoint.ip, reachable_port(endpoint.ip, endpoint.port), context, name, target.identity
        )
        self._clients = self._clients or _new_http_clients()
        client = self._clients[1] if is_http2 else self._clients[0]

        async def call(stream: BackendStream) -> ProxyResponse:
            return await BackendCall(stream, target.read_timeout_s, target.total_timeout_s).fetch_response(
                request, inform
            )

        if stream := client.reuse_connection(address):
            try:
                return await call(stream)
            except ConnectionError as error:  # The backend may have closed the connection at the same time.
                if not _can_retry_request(request, error):
                    raise
        return await call(await client.connect(address, target.connect_timeout_s))


def _new_http_clients() -> tuple["Http1Client", "Http2Client"]:
    """Returns a client for each version. Most clusters never get a request, and need not import h11 and h2."""
    from minik8s.node.ingress.http.http1.client import Http1Client
    from minik8s.node.ingress.http.http2.client import Http2Client

    return Http1Client(), Http2Client()


@functools.cache
def _http2_tls_context() -> ssl.SSLContext:
    """Returns a context for HTTP/2 that accepts any certificate, as ingress-nginx does."""
    context = context_trusting_ca()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    return context


def _tls_context_for(target: BackendTarget, *, is_http2: bool) -> ssl.SSLContext | None:
    """Returns the TLS context for a target; None without TLS."""
    if target.protocol not in ("HTTPS", "H2"):
        return None
    if target.identity:
        return verifying_tls_context(target.identity, "h2" if is_http2 else "http/1.1")
    return _http2_tls_context() if is_http2 else tls.unverified_context()


def _can_retry_request(request: BackendRequest, error: OSError) -> bool:
    if request.body and request.body.has_begun:
        return False
    is_lost = not isinstance(error, TimeoutError)
    return isinstance(error, RequestNotProcessed) or (is_lost and request.method in _IDEMPOTENT)
