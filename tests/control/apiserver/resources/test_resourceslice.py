"""ResourceSlices: who can use their devices."""

import pytest

from tests.control.apiserver.resources.devices import SUBDOMAIN, offer
from tests.control.apiserver.resources.kinds import briefly, validation_errors


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (offer(nodeName="A_"), [f'.nodeName: Invalid value: "A_": {SUBDOMAIN}']),
        (offer(allNodes=False), [".allNodes: Invalid value: false: must be either unset or set to true"]),
        (
            offer(nodeName=None, nodeSelector={"nodeSelectorTerms": []}),
            [
                ".nodeSelector.nodeSelectorTerms: Required value: must have at least one node selector term",
                ".nodeSelector.nodeSelectorTerms: Invalid value: []: must have exactly one node selector term",
            ],
        ),
        (
            offer(allNodes=True),
            [
                ': Invalid value: "{`nodeName`, `allNodes`}": exactly one of `nodeName`, `nodeSelector`, `allNodes`, '
                "`perDeviceNodeSelection` is required, but multiple fields are set"
            ],
        ),
        (
            offer(pool={"name": "a/B", "resourceSliceCount": 0, "generation": -1}),
            [
                f'.pool.name: Invalid value: "B": {SUBDOMAIN}',
                ".pool.resourceSliceCount: Invalid value: 0: must be greater than zero",
                ".pool.generation: Invalid value: -1: must be greater than or equal to zero",
            ],
        ),
        (offer(devices=[{"name": "d"}] * 2), ['.devices[1]: Duplicate value: "d"']),
        (
            offer(sharedCounters=[{}]),
            [".sharedCounters[0].name: Required value", ".sharedCounters[0].counters: Required value"],
        ),
    ],
)
def test_node_selection_of_a_slice_is_validated(document, expected):
    assert briefly(validation_errors("ResourceSlice", document), "spec") == expected
