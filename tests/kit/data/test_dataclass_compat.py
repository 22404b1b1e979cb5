"""What `dataclasses` does with Structs that look like dataclasses."""

import dataclasses
import pprint

import msgspec

from minik8s.kit.data.dataclass_compat import DataclassCompatible


class Inner(DataclassCompatible, msgspec.Struct, frozen=True):
    name: str = "a"


class Outer(DataclassCompatible, msgspec.Struct, frozen=True):
    inner: Inner = Inner()
    labels: dict[str, str] = msgspec.field(default_factory=dict)


def test_struct_supports_dataclass_replace_and_asdict() -> None:
    one = Outer(labels={"a": "b"})
    assert dataclasses.is_dataclass(one) and dataclasses.is_dataclass(Outer)
    assert dataclasses.replace(one, labels={}) == Outer()
    assert dataclasses.asdict(one) == {"inner": {"name": "a"}, "labels": {"a": "b"}}
    assert [(field.name, field.type) for field in dataclasses.fields(one)] == [
        ("inner", Inner),
        ("labels", dict[str, str]),
    ]


def test_dataclass_compatible_struct_still_round_trips_through_msgspec() -> None:
    assert msgspec.json.decode(msgspec.json.encode(Outer()), type=Outer) == Outer()
    assert pprint.pformat(Outer()) == repr(Outer())
