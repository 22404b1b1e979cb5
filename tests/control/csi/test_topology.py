"""Where volumes are asked for that no pod waits for."""

from minik8s.control.csi.topology import topology_requirement

PLACES = [{"zone": "a"}, {"zone": "b"}, {"zone": "c"}]


def first(claim, selected=None):
    return dict(topology_requirement(PLACES, selected, claim).preferred[0].segments)["zone"]


def test_volumes_are_spread_over_zones_by_the_hash_of_the_pvc_name():
    assert first("a") == "abc"[0x050C5D7E % 3]  # the hash of «a», as published with FNV-1
    assert sorted(first(f"data-web-{number}") for number in range(3)) == ["a", "b", "c"]
    assert first("data-web-1") == first("logs-web-1")
    assert first("data-web-1", {"zone": "b"}) == "b"
