"""What resources are called, and what there can be of them."""

import pytest

from minik8s.control.apiserver.rules.resourcenames import validate_container_resource_name, validate_quantity


@pytest.mark.parametrize(
    ("name", "amount", "why"),
    [
        ("cpu", "1500m", None),
        ("cpu", "-1", "must be greater than or equal to 0"),
        ("pods", "1500m", "must be an integer"),
        ("example.com/gpu", "500m", "must be an integer"),
        ("example.com/gpu", "2", None),
    ],
)
def test_countable_resources_must_be_integers(name, amount, why):
    messages = [cause.message for cause in validate_quantity(name, amount, "here")]
    assert messages == ([f'Invalid value: "{amount}": {why}'] if why else [])


@pytest.mark.parametrize(
    ("name", "errors"), [("memory", 0), ("hugepages-2Mi", 0), ("example.com/gpu", 0), ("pods", 1), ("nonsense", 2)]
)
def test_container_resource_names_are_validated(name, errors):
    assert len(validate_container_resource_name(name, "here")) == errors
