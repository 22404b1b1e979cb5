"""Records the stories anew: `python -m tests.conformance.controllers.record KUBECONFIG KUBECONFIG...`.

Each kubeconfig belongs to a new control plane of Kubernetes without kubelets. It needs these settings:

    kube-apiserver           --disable-admission-plugins=ServiceAccount,TaintNodesByCondition
    kube-controller-manager  --node-monitor-grace-period=1h --kube-api-qps=2000 --kube-api-burst=2000
    kube-scheduler           the same limits, and `player.SCHEDULER_CONFIGURATION`
"""

import asyncio
import sys
from collections import defaultdict
from collections.abc import Sequence

from minik8s.kit.time.clock import SystemClock
from minik8s.kubectl.api_client import connect
from tests.conformance.controllers import recording
from tests.conformance.controllers.player import play

_AT_ONCE = 6


async def record(kubeconfigs: Sequence[str], seeds: Sequence[int] = range(120), step_s: float = 4) -> None:
    runs = defaultdict(list)
    places = asyncio.Semaphore(_AT_ONCE)

    async def record_story(kubeconfig: str, seed: int) -> None:
        async with places, connect(field_manager="stories", kubeconfig=kubeconfig) as client:
            runs[seed].append(await play(seed, client.transport, SystemClock(), step_s=step_s))

    for kubeconfig in kubeconfigs:
        await asyncio.gather(*(record_story(kubeconfig, seed) for seed in seeds))
    recording.save(dict(sorted(runs.items())))


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    asyncio.run(record(sys.argv[1:]))
