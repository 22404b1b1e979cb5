"""Serves the non-resource paths: discovery, OpenAPI, health checks, metrics and debug pages.

Called by `http` after authorization.
"""

import re
from collections.abc import Mapping

from aiohttp import web
from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.exposition import CONTENT_TYPE_LATEST

from minik8s.api import errors
from minik8s.api.request import JSON
from minik8s.api.written_revisions import RECENT_WRITES_PATH
from minik8s.control.apiserver.fairness import debug_pages
from minik8s.control.apiserver.fairness.priority_and_fairness import FairQueueing
from minik8s.control.apiserver.recent_writes import RecentWrites
from minik8s.control.apiserver.rest import content_negotiation, responses, routes, zpages
from minik8s.control.apiserver.rest.discovery_documents import DiscoveryDocuments
from minik8s.control.apiserver.rest.http_caching import DocumentChangeTimes
from minik8s.kit.process import health
from minik8s.kit.time.clock import Clock

_HEALTH_PATHS = tuple(f"/{name}" for name in health.PROBES)


class NonResourceHandler:
    """Serves all paths that do not belong to a resource."""

    def __init__(
        self,
        documents: DiscoveryDocuments,
        checks: Mapping[str, health.Check],
        registry: CollectorRegistry,
        facts: zpages.ServerProcessInfo,
        *,
        recent_writes: RecentWrites,
        fairness: FairQueueing | None,
        clock: Clock,
    ) -> None:
        self._documents = documents
        self._checks = checks
        self._registry = registry
        self._process_info = facts
        self._recent_writes = recent_writes
        self._fairness = fairness
        self._clock = clock
        self._change_times = DocumentChangeTimes(clock)
        self._indicators = health.HealthIndicators()

    def serve(self, http: web.Request) -> web.Response:
        """Returns the response for a non-resource path. Raises StatusError."""
        if http.method not in ("GET", "HEAD"):
            raise errors.method_not_allowed()
        if http.path.startswith(_HEALTH_PATHS):
            health_response = self._serve_health_check(http)
            if health_response is not None:
                return health_response
        if http.path == "/metrics":
            return web.Response(body=generate_latest(self._registry), headers={"Content-Type": CONTENT_TYPE_LATEST})
        if http.path == "/metrics/slis":
            return web.Response(body=self._indicators.render_metrics(), headers={"Content-Type": CONTENT_TYPE_LATEST})
        if http.path == RECENT_WRITES_PATH:
            return self._serve_recent_writes(http)
        if http.path in zpages.PATHS:
            return self._serve_zpage(http)
        if http.path.startswith(debug_pages.PATH) and (page := self._fairness_debug_page(http)):
            return web.Response(text=page)
        return self._serve_discovery_document(http)

    def _serve_health_check(self, http: web.Request) -> web.Response | None:
        """Returns None if the path only begins like that of a health check."""
        query = {name: http.query.getall(name) for name in http.query}
        probe = health.run_health_checks(http.path, query, self._checks, is_public=True, indicators=self._indicators)
        if not probe:
            return None
        return web.Response(status=probe.code, text=probe.text, headers={"X-Content-Type-Options": "nosniff"})

    def _serve_discovery_document(self, http: web.Request) -> web.Response:
        """Serves discovery, OpenAPI and /version."""
        document = self._documents.find(http.path, responses.accept_header(http))
        if document is None:
            if routes.is_builtin_group_path(http.path):
                raise errors.unknown_path()
            return web.Response(status=404, text="404 page not found\n")
        if http.path.startswith("/api") and document.content_type == JSON and _prefers_yaml(http):
            yaml = content_negotiation.to_yaml(document.body)
            return web.Response(body=yaml, headers={"Content-Type": content_negotiation.YAML})

        is_cached = self._change_times.is_cached_by_client(http.path, document, http.headers)
        headers = self._change_times.response_headers(http.path, document, is_known=is_cached)
        if is_cached:
            return web.Response(status=304, headers=headers)
        headers["Content-Type"] = document.content_type
        if document.is_small and responses.wants_pretty(http):
            return web.Response(body=responses.indent_json(document.body), headers=headers)
        if document.zipped and "gzip" in http.headers.get("Accept-Encoding", ""):
            return web.Response(body=document.zipped, headers=headers | {"Content-Encoding": "gzip"})
        return web.Response(body=document.body, headers=headers)

    def _serve_recent_writes(self, http: web.Request) -> web.Response:
        after = http.query.get("after", "0")
        if not re.fullmatch(r"[0-9]{1,18}", after):
            raise errors.bad_request("the parameter after must be a number of writes")
        return web.Response(body=self._recent_writes.encode(int(after)), content_type=JSON)

    def _fairness_debug_page(self, http: web.Request) -> str | None:
        """Returns a debug page of API Priority and Fairness, or None."""
        if self._fairness is None:
            return None
        return self._fairness.debug_page(http.path, is_detailed="includeRequestDetails" in http.query)

    def _serve_zpage(self, http: web.Request) -> web.Response:
        """Serves /statusz and /flagz, which describe this process."""
        page = zpages.render(http.path, responses.accept_header(http), self._process_info, self._clock.now_s())
        response = web.Response(body=page.body, headers={"Content-Type": page.content_type})
        if page.warning:
            responses.add_warning_header(response, page.warning)
        return response


def _prefers_yaml(http: web.Request) -> bool:
    """Raises StatusError NotAcceptable if the client accepts no format of discovery."""
    return content_negotiation.negotiate(responses.accept_header(http), has_forms=False).is_yaml
