"""Containers are probed, and restarted or taken out of Services for it."""

import pytest

from tests.node.kubelet.world import World, container_state, event_reasons, in_phase, is_ready
from tests.waiting import until

pytestmark = pytest.mark.long


def test_readiness_probe_sets_ready_and_a_failed_liveness_probe_restarts_the_container(node):
    async def scenario(w: World):
        def probe(test: str) -> dict:
            return {
                "exec": {"command": ["sh", "-c", test]},
                "periodSeconds": 1, "failureThreshold": 1, "successThreshold": 1, "timeoutSeconds": 60,
            }  # fmt: skip

        container = {
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
            "readinessProbe": probe("[ -e data/ready ]"),
            "livenessProbe": probe("[ ! -e data/dead ]") | {"terminationGracePeriodSeconds": 1},
        }
        volumes = [{"name": "data", "emptyDir": {}}]
        stubborn = "trap '' TERM; while :; do sleep 0.05; done"
        await w.create(
            "probed", "sh", "-c", stubborn, container=container, volumes=volumes, terminationGracePeriodSeconds=600
        )
        pod = await w.wait("probed", in_phase("Running"))
        assert not is_ready(pod)
        data = node.home / "kubelet/pods" / pod.metadata.uid / "volumes/kubernetes.io~empty-dir/data"
        (data / "ready").touch()
        await w.wait("probed", is_ready)
        (data / "dead").touch()
        pod = await w.wait("probed", lambda pod: container_state(pod).restartCount == 1)

        async def has_event() -> bool:
            return "Unhealthy" in await event_reasons(w, "probed")

        await until(has_event)

    node.run(scenario)
