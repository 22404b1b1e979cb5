"""When the files of a pod's volumes are written again."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.node.kubelet.lifecycle.plan import PodLifecycleStage
from minik8s.node.kubelet.pods.tracked_pod import TrackedPod
from minik8s.node.kubelet.pods.volume_refresh import VolumeRefresher
from tests.clocks import HandClock
from tests.node.kubelet.factories import api_pod, running, view


@pytest.mark.parametrize(("later_s", "refreshes"), [(0, 0), (59, 0), (60, 1), (8 * 3600, 1), (-30, 1)])
def test_volumes_are_refreshed_once_after_their_period_or_when_the_clock_is_set_back(later_s, refreshes):
    clock = HandClock(1000.0)
    launcher = AsyncMock(refresh_s=60)
    tracked = TrackedPod("u1", Mock())
    tracked.pod = api_pod(volumes=[{"name": "v", "configMap": {"name": "m"}}])
    refresher = VolumeRefresher(tracked, launcher, clock)
    refresher.start(tracked.pod, delay_s=60)
    clock.at_s += later_s
    for _ in range(2):
        asyncio.run(refresher.refresh_if_due(PodLifecycleStage.RUNNING, view(running())))
    assert launcher.set_up_volumes.await_count == refreshes
