"""VolumeAttributesClasses: parameters of a driver."""

from tests.control.apiserver.resources.kinds import META, places, validation_errors


def test_invalid_fields_are_rejected():
    assert places(validation_errors("VolumeAttributesClass", META | {"driverName": "a b"})) == [
        "driverName",
        "parameters",
    ]
