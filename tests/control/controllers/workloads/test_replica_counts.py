"""The counts of a ReplicaSet follow the events of its pods."""

from minik8s.control.controllers.workloads.replica_counts import ReplicaCounts, ReplicaCountsByOwner
from tests.control.controllers.factories import NOW_S, at, changed, mine, owned_by, pod, replicaset


def test_counts_follow_added_changed_and_deleted_pods_of_the_owner():
    by_owner = ReplicaCountsByOwner("ReplicaSet")

    def counted():
        counts = by_owner.of(replicaset())
        return counts.replicas(), counts.ready, counts.terminating, sum(counts.pods.values())

    first, second = mine(2)
    for added in (first, second, pod("orphan"), pod("other", ownerReferences=owned_by("web", "Job"))):
        by_owner.on_pod_changed("ADDED", None, added)
    assert counted() == (2, 2, 0, 2)
    going = changed(first, metadata={"deletionTimestamp": at(0), "labels": None})
    by_owner.on_pod_changed("MODIFIED", first, going)
    assert counted() == (1, 1, 1, 2)
    by_owner.on_pod_changed("DELETED", going, going)
    assert counted() == (1, 1, 0, 1)


def test_pod_is_available_once_it_has_been_ready_for_min_ready_seconds():
    counts = ReplicaCounts(pod(ready_s=since_s) for since_s in (-10, -7, -7, -2))
    assert counts.ready_but_unavailable(10, NOW_S) == (3, 3)
