"""Which volume a claim gets."""

import pytest

from minik8s.api.volumes import volume_matching
from tests.api.storage import claim, held, named_node, on_node, volume

GOING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
SELECTOR = {"matchLabels": {"tier": "a"}}


@pytest.mark.parametrize(
    ("wanted", "volumes", "found"),
    [
        pytest.param(claim(), [volume("big", "9Gi"), volume("small", "2Gi")], "small", id="the smallest that fits"),
        pytest.param(
            claim(),
            [volume("shared", accessModes=["ReadWriteOnce", "ReadWriteMany"]), volume("own", "9Gi")],
            "own",
            id="the one that can do the least more",
        ),
        pytest.param(claim(), [volume(volumeAttributesClassName="gold")], None, id="none with other attributes"),
        pytest.param(claim(), [volume("v", "1023Mi")], None, id="none that is too small"),
        pytest.param(claim(), [volume("v", storageClassName="slow")], None, id="none of another class"),
        pytest.param(claim(storageClassName=""), [volume("v", storageClassName="")], "v", id="without a class"),
        pytest.param(claim(volumeMode="Block"), [volume()], None, id="none of another mode"),
        pytest.param(claim(accessModes=["ReadWriteMany"]), [volume()], None, id="none that cannot be so mounted"),
        pytest.param(
            claim(selector=SELECTOR), [volume("a"), volume("b", meta={"labels": {"tier": "a"}})], "b", id="selected"
        ),
        pytest.param(claim(), [volume(phase="Released")], None, id="none that holds another's data"),
        pytest.param(claim(), [volume(claimRef=held("other"))], None, id="none of another claim"),
        pytest.param(claim(), [volume(claimRef=held("c", uid="former"))], None, id="none of a namesake"),
        pytest.param(
            claim(selector=SELECTOR), [volume("a"), volume("b", "9Gi", claimRef=held(uid=""))], "b", id="the reserved"
        ),
        pytest.param(claim(), [volume(meta=GOING)], None, id="none that goes"),
    ],
)
def test_claim_gets_the_best_matching_volume(wanted, volumes, found):
    best = volume_matching.find_best_volume(wanted, volumes)
    assert (best and best.metadata.name) == found


def test_selected_node_limits_the_candidates_to_reachable_volumes():
    volumes = [volume("a", nodeAffinity=on_node("n1")), volume("b", "2Gi", nodeAffinity=on_node("n2"))]
    assert volume_matching.find_best_volume(claim(), volumes, node=named_node("n2")).metadata.name == "b"


@pytest.mark.parametrize(
    ("asked", "why"),
    [
        (claim(volumeAttributesClassName="gold"), "volumeAttributesClassName does not match"),
        (claim(size="2Gi"), "requested PV is too small"),
        (claim(storageClassName="slow"), "storageClassName does not match"),
        (claim(volumeMode="Block"), "incompatible volumeMode"),
        (claim(accessModes=["ReadOnlyMany"]), "incompatible accessMode"),
        (claim(), ""),
    ],
)
def test_prebound_volume_must_also_match_the_claim(asked, why):
    assert volume_matching.binding_mismatch_reason(asked, volume()) == why
    assert volume_matching.binding_mismatch_reason(asked, volume(meta=GOING)) == 'the volume is marked for deletion "v"'
