"""A volume is used in its zone."""

import pytest

from minik8s.control.scheduler.plugins import volumezone
from minik8s.control.scheduler.pod_info import pod_info
from minik8s.control.scheduler.snapshot import build_snapshot
from tests.api.storage import volume
from tests.control.scheduler.factories import node, pod


@pytest.mark.parametrize(
    ("labels", "on_node", "is_there"),
    [
        ({}, {"topology.kubernetes.io/zone": "a"}, True),
        ({"topology.kubernetes.io/zone": "a"}, {}, True),
        ({"topology.kubernetes.io/zone": "a"}, {"topology.kubernetes.io/zone": "a"}, True),
        ({"topology.kubernetes.io/zone": "a__b"}, {"topology.kubernetes.io/zone": "b"}, True),
        ({"failure-domain.beta.kubernetes.io/zone": "a"}, {"topology.kubernetes.io/zone": "a"}, True),
        ({"topology.kubernetes.io/zone": "a"}, {"topology.kubernetes.io/zone": "b"}, False),
        ({"topology.kubernetes.io/zone": "a"}, {"topology.kubernetes.io/region": "r"}, False),
    ],
)
def test_pod_fits_only_nodes_that_match_the_zone_labels_of_its_pv(labels, on_node, is_there):
    there = volume()
    there.metadata.labels = labels
    allows, info = volumezone.prepare_filter([there]), pod_info(pod())
    [found] = build_snapshot([node(labels=on_node)]).nodes()
    reasons = tuple(allows(info, found)) if allows else ()
    assert reasons == (() if is_there else ("node(s) had no available volume zone",))
