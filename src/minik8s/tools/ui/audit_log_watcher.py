"""Follows the requests in the logs of a cluster's API servers."""

import asyncio
from collections.abc import Collection
from pathlib import Path

import msgspec

from minik8s.cluster.clients.request_log import STARTED, parse_audit_event
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.processes.component_locks import audit_log_path
from minik8s.tools.timeline.change_attribution import qualified_resource
from minik8s.tools.ui.live_timeline import LiveTimeline
from minik8s.tools.ui.log_tailer import LogTailer
from minik8s.tools.ui.permission_filter import ReadableScope, allows_resource

_POLL_EVERY_S = 0.1


class AuditLogWatcher:
    """Adds the requests about what a user may read to a live timeline."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._files = [LogTailer(audit_log_path(directory, name)) for name in cluster.apiserver_names]

    async def run(self, timeline: LiveTimeline, scopes: Collection[ReadableScope]) -> None:
        """Follow until cancelled."""
        while True:
            for file in self._files:
                for line in file.new_lines():
                    event = msgspec.json.decode(line)
                    if event.get("stage") == STARTED:
                        continue
                    request = parse_audit_event(event)
                    if allows_resource(scopes, qualified_resource(request), request.namespace):
                        timeline.add_request(request)
            await asyncio.sleep(_POLL_EVERY_S)
