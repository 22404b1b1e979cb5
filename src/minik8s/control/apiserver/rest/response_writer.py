"""Sends the responses of the REST API: turns errors into Status documents, adds common headers, and writes streams.

Used by `http`. A stream that fails closes its connection, so that it does not look complete.
"""

import random
import re
from collections.abc import AsyncIterator, Awaitable, Callable

import aiohttp
from aiohttp import web
from aiohttp.http import SERVER_SOFTWARE
from multidict import CIMultiDict

from minik8s.api import errors
from minik8s.api.errors import StatusError
from minik8s.control.apiserver.fairness.priority_level import Flow
from minik8s.control.apiserver.faults.failures import DropConnection
from minik8s.control.apiserver.request_lifecycle import RequestContext, RequestLifecycle
from minik8s.control.apiserver.rest import (
    responses,
    routes,
)
from minik8s.control.apiserver.rest.deferred_parsing import deferred_protocol_of_request
from minik8s.control.apiserver.rest.discovery_documents import DiscoveryDocuments
from minik8s.kit.data import ids
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

# What is known about a request while it is served.
AUDIT_ID = web.RequestKey("audit_id", str)
CONTEXT = web.RequestKey("context", RequestContext)
FLOW = web.RequestKey("flow", Flow)
_VALID_AUDIT_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")


class RestResponseWriter:
    """Completes and sends the responses of one API server."""

    def __init__(self, lifecycle: RequestLifecycle, documents: DiscoveryDocuments, rng: random.Random) -> None:
        self._lifecycle = lifecycle
        self._documents = documents
        self._rng = rng

    @web.middleware
    async def render_errors_and_add_headers(
        self, request: web.Request, handler: Callable[[web.Request], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        """Converts errors to Status responses, and adds the headers that every response has."""
        http = request  # aiohttp requires the parameter name; elsewhere a `request` is an API Request.
        # As upstream: clients may set the audit ID of a request.
        sent_audit_id = http.headers.get("Audit-ID", "")
        http[AUDIT_ID] = sent_audit_id if _VALID_AUDIT_ID.fullmatch(sent_audit_id) else ids.new_uuid(self._rng)
        deferred = deferred_protocol_of_request(http)
        try:
            response = await handler(http)
        except StatusError as error:
            response = responses.error_response(http, self._adapt_not_found_error_to_path(error, http.path))
        except web.HTTPRequestEntityTooLarge:
            message = f"Request entity too large: limit is {http.client_max_size}"
            response = responses.error_response(http, StatusError("RequestEntityTooLarge", message))
        except web.HTTPException as error:
            response = responses.error_response(http, StatusError("", error.reason, code=error.status))
        except DropConnection as error:
            _abort_connection(http, error)
            response = web.Response()  # not sent: the connection is closed
        except Exception as error:  # a bug: the client gets a Status, and the log has the traceback
            log.error("request failed", method=http.method, path=http.path, exc_info=True)
            message = f"{type(error).__name__}, see the apiserver's log"
            response = responses.error_response(http, errors.internal(message))
        finally:
            if deferred:
                deferred.on_response_sent(is_read=http.content.is_eof())

        context = http.pop(CONTEXT, None)  # The request has been logged and counted.
        # A prepared response is a stream that has already sent its headers.
        if not response.prepared:
            self._add_headers(http, response)
            if context:
                for warning in context.warnings:
                    responses.add_warning_header(response, warning)
        return response

    async def relay_response(
        self, http: web.Request, upstream: aiohttp.ClientResponse, headers: CIMultiDict[str]
    ) -> web.StreamResponse:
        """Streams the response of another server to the client."""
        async with upstream:
            response = web.StreamResponse(status=upstream.status, headers=headers)
            self._add_headers(http, response)
            try:
                await response.prepare(http)
                async for chunk in upstream.content.iter_any():
                    await response.write(chunk)
                await response.write_eof()
            except (ConnectionError, aiohttp.ClientError) as error:
                _abort_connection(http, error)
        return response

    async def stream_chunks(
        self, http: web.Request, content_type: str, chunks: AsyncIterator[bytes], *, warning: str = ""
    ) -> web.StreamResponse:
        """Sends a stream of chunks, until it ends or the client disconnects."""
        response = web.StreamResponse(headers={"Content-Type": content_type})
        self._add_headers(http, response)
        if warning:
            responses.add_warning_header(response, warning)
        response.enable_chunked_encoding()
        try:
            await response.prepare(http)
            async for chunk in chunks:
                for start in range(0, len(chunk), responses.PART_BYTES):
                    await response.write(chunk[start : start + responses.PART_BYTES])
                del chunk  # An idle watch must not keep its last one.
            await response.write_eof()
        except (ConnectionError, aiohttp.ClientError, DropConnection) as error:
            _abort_connection(http, error)
        return response

    def _add_headers(self, http: web.Request, http_response: web.StreamResponse) -> None:
        http_response.headers["Audit-Id"] = http[AUDIT_ID]
        http_response.headers.setdefault("Cache-Control", "no-cache, private")
        if flow := http.get(FLOW):
            http_response.headers["X-Kubernetes-PF-FlowSchema-UID"] = flow.schema.uid
            http_response.headers["X-Kubernetes-PF-PriorityLevel-UID"] = flow.level.uid
        if self._lifecycle.is_draining:
            http_response.force_close()  # The server stops: the client must connect to another one.

    def _adapt_not_found_error_to_path(self, error: StatusError, path: str) -> StatusError:
        """Returns the error for a path. As upstream, an unknown path outside the built-in groups is a plain 404."""
        is_about_path = error.reason == "NotFound" and not error.name  # The error for an object has its name.
        if not is_about_path:
            return error
        group_version = routes.group_version(path)
        if not group_version:
            return error

        if not routes.is_builtin_group_path(path):
            return StatusError("", "404 page not found", code=404)
        if not self._documents.serves_group_version(group_version):
            return errors.unknown_path()
        return error


async def record_response_start(http: web.Request, http_response: web.StreamResponse) -> None:
    """Called by aiohttp before it sends the first byte of a response."""
    # As upstream, responses have no Server header, except for those of proxied backends.
    if http_response.headers.get("Server") == SERVER_SOFTWARE:
        del http_response.headers["Server"]
    if context := http.get(CONTEXT):
        context.record_response_start(http_response.status)
        for warning in context.warnings:
            responses.add_warning_header(http_response, warning)


def _abort_connection(http: web.Request, error: Exception) -> None:
    """Closes the connection after a failure, so that an incomplete response does not look complete."""
    log.debug("response aborted", path=http.path, error=str(error))
    if http.transport:
        http.transport.close()
