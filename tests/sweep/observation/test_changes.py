"""Changes of objects, as the store records them."""

from minik8s.sweep.observation.changes import resource_of


def test_the_key_of_an_object_tells_its_resource() -> None:
    keys = {
        "pods/default/web": "pods",
        "minions/node-0": "nodes",
        "services/endpoints/default/web": "endpoints",
        "services/specs/default/web": "services",
        "example.com/websites/default/home": "websites",
        "compact_rev_key": "compact_rev_key",
    }
    assert {key: resource_of(key) for key in keys} == keys
