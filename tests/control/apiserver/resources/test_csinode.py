"""CSINodes: drivers of a node."""

from tests.control.apiserver.resources.kinds import META, places, validation_errors


def test_invalid_fields_are_rejected():
    assert places(
        validation_errors(
            "CSINode", META | {"spec": {"drivers": [{"name": "a", "nodeID": "b" * 257, "topologyKeys": ["k", "k"]}]}}
        )
    ) == ["spec.drivers[0].nodeID", "spec.drivers[0]"]
