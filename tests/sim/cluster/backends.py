"""What API servers call: webhooks and aggregated servers. Each fails while `Weather.outages` has its name.

`seams` puts them in place.
"""

import asyncio
import contextlib
from typing import Any

import msgspec
from yarl import URL

from minik8s.control.apiserver.aggregation.aggregator import AggregatedApi, Aggregator, BackendUnavailable
from minik8s.control.apiserver.webhooks.webhook_client import WebhookClient, WebhookFailed
from tests.sim.cluster.api import admission
from tests.sim.cluster.history import AGGREGATED_GROUP, CUSTOM_METRICS
from tests.sim.cluster.hosts import current_process
from tests.sim.cluster.objects import Document

_LOOK_S = 0.25  # for the end of a silence
_SILENCE_S = 30.0
_KINDS = [
    {"name": f"kind{number}", "kind": f"Kind{number}", "namespaced": True, "verbs": ["list", "delete"]}
    for number in range(6)
]


async def answer_as_webhook(client: WebhookClient, config: Any, url: URL, body: bytes, credentials: Any) -> bytes:
    """Review each request, and convert each object. An outage concerns all webhooks, conversions, or one path."""
    process = current_process()
    outages, review = process.world.weather.outages, msgspec.json.decode(body)
    names = ("webhook", url.path.strip("/") if review["kind"] == "AdmissionReview" else "conversion")
    await asyncio.sleep(process.rng.random() * 0.05)
    while any(f"silent {name}" in outages for name in names):
        await asyncio.sleep(_LOOK_S)
    if any(name in outages for name in names):
        process.scheduler.reach("a webhook that fails")
        raise WebhookFailed("connection refused")
    request = review.pop("request")
    if review["kind"] == "AdmissionReview":
        response = admission.answer_review(url.path, request)
    else:
        converted = [obj | {"apiVersion": request["desiredAPIVersion"]} for obj in request["objects"]]
        response = {"result": {"status": "Success"}, "convertedObjects": converted}
    return msgspec.json.encode(review | {"response": response | {"uid": request["uid"]}})


class _Answer(contextlib.nullcontext):
    """The response of an aggregated server."""

    status = 200

    def __init__(self, document: Document) -> None:
        super().__init__()
        self._document = document

    async def read(self) -> bytes:
        return msgspec.json.encode(self._document)


async def answer_as_aggregated_server(
    aggregator: Aggregator,
    remote: AggregatedApi,
    user: Any,
    *,
    target: URL,
    timeout_s: float | None = None,
    **rest: Any,
) -> _Answer:
    """Serve some kinds without objects, and metrics whose names end with their values. Custom metrics never fail."""
    outages = current_process().world.weather.outages if remote.group != CUSTOM_METRICS else []
    if "silent aggregated server" in outages:
        await asyncio.sleep(timeout_s or _SILENCE_S)
    if "silent aggregated server" in outages or "aggregated server" in outages:
        raise BackendUnavailable("connection refused")
    if remote.group == AGGREGATED_GROUP:
        return _Answer({"resources": _KINDS, "metadata": {}, "items": []})
    return _Answer({"resources": [], "items": [{"value": target.path[-1]}]})
