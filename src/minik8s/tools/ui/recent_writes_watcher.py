"""Follows the writes that a cluster's API servers remember, where they keep no audit log."""

import asyncio
from collections.abc import Collection
from contextlib import closing
from pathlib import Path

from minik8s.cluster.clients.recent_writes import RecentWritesReader
from minik8s.cluster.directory.cluster import Cluster
from minik8s.tools.timeline.change_attribution import qualified_resource
from minik8s.tools.ui.live_timeline import LiveTimeline
from minik8s.tools.ui.permission_filter import ReadableScope, allows_resource

_POLL_EVERY_S = 0.25


async def watch_recent_writes(
    cluster: Cluster, directory: Path, timeline: LiveTimeline, scopes: Collection[ReadableScope], *, after: int
) -> None:
    """Add the writes after a revision to what a user may read, until cancelled."""
    with closing(RecentWritesReader(cluster, directory)) as reader:
        while True:
            for request in await asyncio.to_thread(reader.read_new):
                is_new = max(request.revisions) > after
                if is_new and allows_resource(scopes, qualified_resource(request), request.namespace):
                    timeline.add_request(request)
            await asyncio.sleep(_POLL_EVERY_S)
