"""Who makes room for a critical pod."""

import pytest

from minik8s.node.kubelet.pod_admission.preemption import select_victims
from tests.node.kubelet.factories import make_pod

ALLOCATABLE = {"cpu": "2", "memory": "1Gi", "pods": "5"}
CRITICAL = 2_000_000_000


def pod(name, cpu="", memory="", *, is_guaranteed=False, priority=0):
    amounts = {key: value for key, value in (("cpu", cpu), ("memory", memory)) if value}
    resources = {"requests": amounts} | ({"limits": amounts} if is_guaranteed else {})
    made = make_pod(priority=priority, containers=[{"name": "c", "resources": resources}])
    made.metadata.name = name
    return made


SMALL, MIDDLE = pod("small", "300m"), pod("middle", "700m")
SURE = pod("sure", "1", "256Mi", is_guaranteed=True)
VITAL = pod("vital", "1", priority=CRITICAL)


@pytest.mark.parametrize(
    ("asks", "others", "leave"),
    [
        (pod("new", "1"), [SURE, MIDDLE, SMALL], []),
        (pod("new", "100m", priority=CRITICAL), [SMALL], []),
        (pod("new", "200m", priority=CRITICAL), [SURE, MIDDLE, SMALL], ["small"]),
        (pod("new", "600m", priority=CRITICAL), [SURE, MIDDLE, SMALL], ["middle"]),
        (pod("new", "1", priority=CRITICAL), [SURE, MIDDLE, SMALL], ["middle", "small"]),
        (pod("new", "1500m", priority=CRITICAL), [SURE, MIDDLE, SMALL], ["middle", "sure"]),
        (pod("new", "3", priority=CRITICAL), [SURE, MIDDLE, SMALL], []),
        (pod("new", "1500m", priority=CRITICAL), [VITAL], []),
        (pod("new", "1500m", priority=CRITICAL + 1000), [VITAL], ["vital"]),
        (pod("new", priority=CRITICAL), [SURE, SMALL, pod("a"), pod("b"), pod("c")], ["a"]),
    ],
)
def test_critical_pod_preempts_the_fewest_and_least_important_pods(asks, others, leave):
    assert sorted(each.metadata.name for each in select_victims(asks, others, ALLOCATABLE)) == leave
