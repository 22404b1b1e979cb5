"""Samples that their schema would refuse."""

from minik8s.tools.install.sample_repair import filled_samples, least_samples, repaired

FIELDS = {"mode": {"type": "string", "enum": ["fast", "safe"]}, "size": {"type": "string"}, "text": {"type": "string"}}
SCHEMA = {"properties": {"spec": {"type": "object", "required": ["mode", "size"], "properties": FIELDS}}}
VERSION = {"name": "v2", "served": True, "storage": True, "schema": {"openAPIV3Schema": SCHEMA}}
DEFINITIONS = [{"spec": {"group": "shop.example", "names": {"kind": "Cart"}, "versions": [VERSION]}}]
CART = {"apiVersion": "shop.example/v2", "kind": "Cart", "metadata": {"name": "sample"}}


def test_an_outdated_sample_keeps_its_known_fields_and_gets_the_required_ones() -> None:
    old = CART | {"apiVersion": "shop.example/v1", "spec": {"mode": "safe", "size": None, "text": "a", "gone": 1}}
    assert repaired(old, DEFINITIONS) == CART | {"spec": {"mode": "safe", "size": "1Gi", "text": "a"}}


def test_a_kind_without_a_sample_gets_one_from_its_schema() -> None:
    assert [*least_samples(DEFINITIONS)] == [CART | {"spec": {"mode": "fast", "size": "1Gi"}}]


def test_a_filled_sample_has_the_main_containers_although_the_schema_does_not_require_them() -> None:
    container = {"type": "object", "properties": dict.fromkeys(("name", "image", "command"), FIELDS["text"])}
    fields = dict.fromkeys(("containers", "sidecars"), {"type": "array", "items": container}) | FIELDS  # noqa: RUF024
    schema = {"properties": {"spec": {"type": "object", "properties": fields}}}
    definition = {"spec": DEFINITIONS[0]["spec"] | {"versions": [VERSION | {"schema": {"openAPIV3Schema": schema}}]}}
    (sample,) = filled_samples([definition])
    assert sample["spec"] == {"size": "1Gi", "containers": [{"name": "sample", "image": "example.com/sample:1"}]}
