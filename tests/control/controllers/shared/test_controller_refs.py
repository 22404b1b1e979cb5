"""Who controls what: by selector and owner."""

from minik8s.control.controllers.shared import controller_refs
from tests.control.controllers.factories import at, pod, replicaset


def names(found):
    return [one.metadata.name for one in found]


def test_pods_are_kept_adopted_or_released_by_selector_and_controller_ref():
    owner = replicaset("web")
    found = controller_refs.claim_objects(
        owner,
        [
            pod("mine", owner="web"),
            pod("other", owner="api"),
            pod("orphan"),
            pod("leaving", deletionTimestamp=at(0)),
            pod("stranger", labels={"app": "db"}),
            pod("changed", owner="web", labels={"app": "db"}),
        ],
    )
    assert (names(found.owned), names(found.adopt), names(found.release)) == (["mine"], ["orphan"], ["changed"])
