"""Which pods are given up first."""

import pytest
from lightkube.models.core_v1 import Container, ContainerStatus

from minik8s.control.controllers.shared.pod_states import pods_to_delete
from tests.control.controllers.factories import NOW_S, at, pod


def restarted(name, times, sidecars=0):
    """A pod whose containers have restarted."""
    one = pod(name)
    one.spec.initContainers = [Container(name="s", restartPolicy="Always")]
    container_status = {"image": "i", "imageID": "", "ready": True}
    one.status.containerStatuses = [ContainerStatus(name="c", restartCount=times, **container_status)]
    one.status.initContainerStatuses = [ContainerStatus(name="s", restartCount=sidecars, **container_status)]
    return one


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (pod("a", node=""), pod("b")),
        (pod("a", phase="Pending"), pod("b")),
        (pod("a", ready=False), pod("b")),
        (pod("a", annotations={"controller.kubernetes.io/pod-deletion-cost": "-5"}), pod("b")),
        (pod("a", ready_s=-2), pod("b", ready_s=-100)),
        (pod("b", ready_s=-9), pod("c", ready_s=-10, creationTimestamp=at(-2))),
        (restarted("b", 3), restarted("a", 1)),
        (restarted("b", 1, sidecars=2), restarted("a", 1)),
        (pod("a", creationTimestamp=at(-2)), pod("b", creationTimestamp=at(-100))),
    ],
    ids=[
        "unassigned",
        "pending",
        "not ready",
        "cheaper",
        "ready for less long",
        "ready for about as long",
        "restarted more often",
        "sidecars restarted more often",
        "younger",
    ],
)
def test_pods_are_ranked_for_scale_down_as_in_upstream(first, second):
    pods = [first, second]
    assert pods_to_delete(pods, 1, related=pods, now_s=NOW_S) == [first]
    assert pods_to_delete(pods[::-1], 1, related=pods, now_s=NOW_S) == [first]


def test_scale_down_prefers_pods_on_the_node_with_more_active_replicas():
    pods = [pod("a", node="n1"), pod("b", node="n2"), pod("c", node="n2")]
    assert pods_to_delete(pods, 1, related=pods, now_s=NOW_S)[0].spec.nodeName == "n2"
    ended = [pod(f"e{number}", node="n1", phase="Failed") for number in range(5)]
    assert pods_to_delete(pods, 1, related=[*pods, *ended], now_s=NOW_S)[0].spec.nodeName == "n2"


@pytest.mark.parametrize("cost", ["+5", "05", "99999999999", "much"])
def test_invalid_deletion_cost_counts_as_zero(cost):
    odd = pod("b", annotations={"controller.kubernetes.io/pod-deletion-cost": cost})
    assert pods_to_delete([odd, pod("a"), pod("c")], 2, related=[], now_s=NOW_S)[1] is odd
