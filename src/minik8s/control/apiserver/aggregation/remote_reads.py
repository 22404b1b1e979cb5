"""Reads objects from aggregated API servers, for our own components, which use gRPC instead of REST.

Called by `handler` after authorization. REST requests are forwarded unchanged (`rest.http`).
"""

from yarl import URL

from minik8s.api import errors
from minik8s.api.request import JSON, Request, Response
from minik8s.api.syntax.names import path_segment_name_error
from minik8s.control.apiserver.aggregation.aggregator import AggregatedApi, Aggregator, BackendUnavailable
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.resource_registry import ServedResources
from minik8s.control.apiserver.webhooks.webhook_client import WebhookFailed, read_bounded_body

_READS = frozenset({"get", "list"})


class AggregatedApiReader:
    """Handles get and list requests for resources of aggregated API servers."""

    def __init__(self, aggregator: Aggregator, served: ServedResources) -> None:
        self._aggregator = aggregator
        self._served = served

    def find_server(self, request: Request) -> AggregatedApi | None:
        """Returns the aggregated API server for a request, or None. Local resources take precedence."""
        if not request.group or request.verb not in _READS:
            return None
        if self._served.serves_group_version(f"{request.group}/{request.version}"):
            return None
        return self._aggregator.find_remote_api(request.group, request.version)

    async def read(self, remote: AggregatedApi, user: User, request: Request) -> Response:
        """Returns the server's response. Raises StatusError: the server's error, ServiceUnavailable or BadRequest.

        Authorization has checked verb and names, so a request whose path would mean something else is rejected.
        """
        names = (request.resource, request.namespace, request.name, request.subresource)
        if (request.verb == "get") != bool(request.name) or any(map(path_segment_name_error, names)):
            raise errors.bad_request(f"cannot {request.verb} {request.resource} named {request.name!r}")
        target = URL.build(path=request.path, query=dict(request.query))
        try:
            response = await self._aggregator.forward_request(
                remote, user, method="GET", target=target, headers=[("Accept", JSON)]
            )
            async with response:
                body = await read_bounded_body(response)
        except (BackendUnavailable, WebhookFailed) as error:
            raise errors.service_unavailable(str(error)) from error
        if response.status >= 400:
            raise errors.from_answer(response.status, body)
        return Response(body, code=response.status)
