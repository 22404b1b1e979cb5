"""A LazyMapping makes each value once, when it is first used."""

from minik8s.kit.data.lazy_mapping import LazyMapping


def test_only_used_values_are_made():
    made = []
    mapping = LazyMapping({"a": 1, "b": 2}, lambda source: made.append(source) or -source)
    assert (list(mapping), len(mapping), made) == (["a", "b"], 2, [])
    assert (mapping["b"], mapping.get("b"), mapping.get("c"), made) == (-2, -2, None, [2])
