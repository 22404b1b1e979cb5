"""The status of a pod reaches that pod alone."""

import asyncio
import random
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

from msgspec.structs import replace

from minik8s.api.core_v1 import PODS
from minik8s.client.client import Client
from minik8s.node.kubelet.pods.status_manager import StatusManager, send_status
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.node.kubelet.factories import make_pod, running, view
from tests.node.kubelet.statuses import status_of
from tests.waiting import until


@scenario
async def test_reports_end_when_another_pod_has_the_name():
    async with local_api() as api:
        client = Client(api.as_user(ADMIN), field_manager="test")
        spec = {"containers": [{"name": "c", "image": "x"}], "automountServiceAccountToken": False}
        pod = await client.create(PODS, {"metadata": {"name": "web-0"}, "spec": spec}, namespace="default")
        earlier = replace(pod, metadata=replace(pod.metadata, uid="earlier"))
        reports = StatusManager(client, earlier, rng=random.Random(1))
        reports.show({"phase": "Running", "podIPs": []})
        async with asyncio.timeout(5):
            await reports.run()
        assert (await client.get(PODS, "web-0", namespace="default")).status.phase == "Pending"


@scenario
async def test_after_a_restart_of_the_kubelet_only_a_changed_status_is_sent():
    async with local_api() as api:
        client = Client(api.as_user(ADMIN), field_manager="test")
        spec = {"containers": [{"name": running().name, "image": "x"}], "automountServiceAccountToken": False}
        pod = await client.create(PODS, {"metadata": {"name": "web-0"}, "spec": spec}, namespace="default")
        status = status_of(pod, view(running()))
        pod = await send_status(client, pod.metadata, status)
        unready = [each | {"status": "False"} for each in status["conditions"]]
        restarted = [each | {"restartCount": 1} for each in status["containerStatuses"]]
        for change in ({}, {"podIP": None}, {"conditions": unready}, {"containerStatuses": restarted}):
            requests = AsyncMock()
            requests.patch.return_value = pod
            reports = StatusManager(requests, pod, rng=random.Random(1))
            reports.show(status | change)
            reports.delete()
            await reports.run()
            assert requests.patch.call_count == len(change)


def test_a_pod_that_starts_at_once_is_reported_once():
    sent: list[str] = []

    class Api:
        async def patch(self, *given: Any, **_: Any) -> Any:
            sent.append(given[2]["status"]["phase"])
            return make_pod()

    async def main() -> None:
        reports = StatusManager(Api(), make_pod(), rng=random.Random(1))  # type: ignore[arg-type]
        sending = asyncio.ensure_future(reports.run())
        for containers in ((), (running(),)):
            reports.show(status_of(make_pod(), view(*containers)))
            await asyncio.sleep(0)
            await asyncio.sleep(0)
        await until(lambda: "Running" in sent)
        sending.cancel()
        await asyncio.wait([sending])

    asyncio.run(main())
    assert sent == ["Running"]


def test_a_pod_that_starts_slowly_is_reported_meanwhile():
    sent: list[str] = []

    async def patch(*given: Any, **_: Any) -> Any:
        sent.append(given[2]["status"]["phase"])
        return make_pod()

    async def main() -> None:
        reports = StatusManager(SimpleNamespace(patch=patch), make_pod(), rng=random.Random(1))  # type: ignore[arg-type]
        sending = asyncio.ensure_future(reports.run())
        reports.show(status_of(make_pod(), view()))
        await until(lambda: sent == ["Pending"])
        sending.cancel()
        await asyncio.wait([sending])

    asyncio.run(main())


def test_a_new_generation_is_reported_with_what_it_causes():
    sent: list[tuple[str, int]] = []

    async def patch(*given: Any, **_: Any) -> Any:
        status = given[2]["status"]
        sent.append((status["phase"], status["observedGeneration"]))
        return make_pod()

    async def main() -> None:
        reports = StatusManager(SimpleNamespace(patch=patch), make_pod(), rng=random.Random(1))  # type: ignore[arg-type]
        sending = asyncio.ensure_future(reports.run())
        status = status_of(make_pod(), view(running()))
        for number, phase in ((1, "Running"), (2, "Running"), (2, "Failed")):
            conditions = [each | {"observedGeneration": number} for each in status["conditions"]]
            reports.show(status | {"phase": phase, "observedGeneration": number, "conditions": conditions})
            for _ in range(5):
                await asyncio.sleep(0)
        await until(lambda: ("Failed", 2) in sent)
        sending.cancel()
        await asyncio.wait([sending])

    asyncio.run(main())
    assert sent == [("Running", 1), ("Failed", 2)]
