"""Expressions that select devices, as k8s.io/dynamic-resource-allocation/cel evaluates them."""

from types import SimpleNamespace

import msgspec
import pytest

from minik8s.api.resource_v1 import Device
from minik8s.control.apiserver.cel.device_selectors import compile_selector, selector_result_type

DEVICE = {
    "name": "d",
    "attributes": {
        "size": {"int": 5},
        "other.example.com/model": {"string": "a100"},
        "driver": {"version": "1.10.0"},
        "many": {"strings": ["a"]},
    },
    "capacity": {"memory": {"value": "80Gi"}},
}


def selects(expression, document=None):
    device = msgspec.convert(
        document or {**DEVICE, "attributes": {**DEVICE["attributes"]} | {"many": {"bool": True}}}, Device
    )
    selector = compile_selector(expression)
    return selector(SimpleNamespace(id=SimpleNamespace(driver="gpu.example.com"), device=device))[0]


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ('device.driver == "gpu.example.com"', True),
        ('device.attributes["gpu.example.com"].size >= 5', True),
        ('device.attributes["other.example.com"].model == "h100"', False),
        ('device.attributes["gpu.example.com"].driver.isGreaterThan(semver("1.9.0"))', True),
        ('device.capacity["gpu.example.com"].memory.compareTo(quantity("80Gi")) == 0', True),
        ('"unknown.example.com" in device.attributes', False),
        ('"size" in device.attributes["unknown.example.com"]', False),
        ('cel.bind(gpu, device.attributes["gpu.example.com"], gpu.size > 1 && gpu.size < 6)', True),
        ("device.allowMultipleAllocations", False),
    ],
)
def test_a_selector_sees_the_properties_of_a_device(expression, expected):
    assert selector_result_type(expression).full_name in ("bool", "dyn")
    assert selects(expression) is expected


@pytest.mark.parametrize(
    ("expression", "document", "message"),
    [
        ('device.attributes["gpu.example.com"].x', None, "no such key: x"),
        ("device.driver", None, "CEL result could not be converted to bool"),
        ("true ||", None, "compilation failed: "),
        ("device.driver != ''", DEVICE, "attribute many: unsupported attribute value"),
    ],
)
def test_failing_selector_reports_the_reason(expression, document, message):
    with pytest.raises(ValueError, match=message):
        selects(expression, document)
