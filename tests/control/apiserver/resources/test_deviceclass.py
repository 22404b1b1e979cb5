"""DeviceClasses: configurations and the resource they stand for."""

import pytest

from tests.control.apiserver.resources.kinds import META, briefly, validation_errors


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"config": [{"opaque": {"driver": "a.b", "parameters": {"a": 1}}}], "extendedResourceName": "a.b/c"}, []),
        ({"config": [{}]}, ["config[0].opaque: Required value"]),
        (
            {"extendedResourceName": "a b"},
            ['extendedResourceName: Invalid value: "a b": must be a valid extended resource name'],
        ),
    ],
)
def test_device_class_config_and_extended_resource_name_are_validated(spec, expected):
    assert briefly(validation_errors("DeviceClass", META | {"spec": spec}), "spec.") == expected
