"""The wait during a fault ends with its time or on request, and fails as soon as the cluster has stopped."""

from types import SimpleNamespace

import pytest

from minik8s.cluster.faults.fault_waiting import wait_during_fault
from minik8s.cluster.faults.outage import ClusterStoppedError


def test_wait_ends_with_its_time():
    wait_during_fault(lambda: False, 0.001)


@pytest.mark.parametrize("is_over", [False, True])
def test_long_wait_looks_at_the_cluster_between_short_steps(is_over):
    steps_s = []
    over = SimpleNamespace(wait=lambda step_s: steps_s.append(step_s) or (is_over and len(steps_s) == 2))
    try:
        wait_during_fault(lambda: len(steps_s) == 3, 3600, over=over)
    except ClusterStoppedError as error:
        assert not is_over and "the cluster has stopped" in str(error)
    assert len(steps_s) == (2 if is_over else 3) and max(steps_s) < 1
