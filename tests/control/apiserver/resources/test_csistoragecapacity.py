"""CSIStorageCapacities: how much is left."""

from tests.control.apiserver.resources.kinds import META, places, validation_errors


def test_invalid_fields_are_rejected():
    assert places(
        validation_errors(
            "CSIStorageCapacity", META | {"storageClassName": "A_", "nodeTopology": {"matchLabels": {"a b": "c"}}}
        )
    ) == ["nodeTopology.matchLabels", "storageClassName"]
