"""The single decisions of the rule that places volumes. tests/sim/volumes checks its promises in whole histories."""

import pytest

from minik8s.node.kubelet.volumes.volume_placement import (
    HostPathCopy,
    Sharing,
    ask_to_share,
    bound_others,
    choose_copy,
    place_volume,
    sharing_with,
    without_emptied_homes,
)
from tests.node.kubelet.volumes.mount_requests import EMPTY, FILES, SHARING, VANISHED, record, request, volume

AFFINITIES = [{"only_node": "node-0"}, {"is_per_node": True}]
BOTH_HOMES = [record("node-0"), record("node-1")]


@pytest.mark.parametrize(
    ("contents", "preferred", "home"),
    [
        ((FILES, FILES), "node-1", "node-1"),
        ((VANISHED, FILES), "node-0", "node-1"),
        ((EMPTY, VANISHED), "node-0", "node-1"),
        ((EMPTY | {"was_used": True}, {"changed_at_ns": 2}), "node-0", "node-1"),
        ((EMPTY, EMPTY, EMPTY), "node-2", "node-2"),
    ],
    ids=["own files", "any files", "missing disk", "last emptied", "own directory"],
)
def test_copy_with_files_comes_before_a_vanished_one_and_that_before_an_empty_one(contents, preferred, home):
    assert choose_copy(request(*contents).copies, preferred).home == home


@pytest.mark.parametrize(("content", "home"), [(FILES, "node-1"), (EMPTY, "node-0")])
def test_running_pod_keeps_its_copy_unless_that_is_empty(content, home):
    assert place_volume(request(FILES, content, records=BOTH_HOMES, mounted_from="node-1")).home == home


def test_record_of_the_same_name_at_another_path_is_not_the_volumes():
    assert place_volume(request(records=[record("node-1", path="/data/inner")])).home == "node-0"


@pytest.mark.parametrize(
    ("is_mount", "last", "node"), [(True, "node-1", "node-0"), (False, "node-1", "node-1"), (False, "", "node-0")]
)
def test_refresh_records_the_node_only_if_none_is_known(is_mount, last, node):
    placement = place_volume(request({}, FILES, records=[record("node-1", node=last)], is_mount=is_mount))
    assert placement.records == [record("node-1", node=node)]


@pytest.mark.parametrize(("only_node", "node"), [("", "node-0"), ("node-0", "node-0")])
def test_only_the_record_of_the_chosen_home_notes_the_mount(only_node, node):
    records = [record("node-0", node="node-2", only_node="node-0"), record("node-1")]
    placement = place_volume(request(FILES, FILES, volume=volume(only_node=only_node), records=records))
    assert placement.records == [record("node-0", node=node, only_node=only_node), record("node-1")]
    assert placement.diverged == ["node-1"]


@pytest.mark.parametrize(("other", "homes"), [(EMPTY, ["node-0", "node-1"]), ({}, ["node-0"])])
def test_further_home_is_given_up_only_if_its_directory_is_gone(other, homes):
    placement = place_volume(request(FILES, other, records=BOTH_HOMES))
    assert [kept.home for kept in placement.records] == homes and not placement.diverged


def test_only_home_is_kept_although_its_directory_is_gone():
    assert place_volume(request(VANISHED, records=[record("node-0")])).records == [record("node-0")]


@pytest.mark.parametrize(
    ("is_per_node", "has_other_home", "stays_per_node"),
    [(True, False, True), (False, True, True), (False, False, False)],
)
def test_files_stay_those_of_one_node_until_they_are_the_only_ones_of_a_volume_without_affinity(
    is_per_node, has_other_home, stays_per_node
):
    records = [
        record("node-2", node="node-0", is_per_node=True),
        *[record("node-1", is_per_node=True)] * has_other_home,
    ]
    placement = place_volume(request({}, FILES, FILES, volume=volume(is_per_node=is_per_node), records=records))
    assert (placement.home, placement.records[0].is_per_node) == ("node-2", stays_per_node)


def test_volume_that_has_moved_freely_does_not_get_files_per_node_from_a_later_affinity():
    records = [record("node-1"), record("node-2", is_per_node=True)]
    placement = place_volume(request({}, FILES, FILES, volume=volume(is_per_node=True), records=records))
    assert placement.home == "node-1" and not placement.records[0].is_per_node


@pytest.mark.parametrize("affinity", AFFINITIES, ids=str)
@pytest.mark.parametrize(("last", "home"), [("node-0", "node-1"), ("node-1", "node-0")])
def test_volume_with_an_affinity_takes_over_only_what_was_left_on_its_node(affinity, last, home):
    left = record("node-1", "deleted", node=last)
    assert place_volume(request({}, FILES, volume=volume(**affinity), records=[left])).home == home


@pytest.mark.parametrize(
    ("content", "home", "is_taken_over"),
    [(FILES, "node-1", True), (VANISHED, "node-1", False), (EMPTY, "node-0", False)],
)
def test_new_volume_follows_a_deleted_one_only_to_its_data(content, home, is_taken_over):
    left = record("node-1", "deleted")
    placement = place_volume(request({}, content, records=[left], others=[volume("rival")]))
    assert (placement.home, placement.taken_over) == (home, [left] * is_taken_over)


def test_new_volume_replaces_only_the_records_of_its_home_and_its_very_path():
    same, inner, elsewhere = record("node-0", "a"), record("node-0", "b", "/data/b"), record("node-1", "c")
    placement = place_volume(request(FILES, FILES, records=[elsewhere, inner, same]))
    assert (placement.taken_over, placement.replaced) == ([inner, same], [same])


@pytest.mark.parametrize("content", [FILES, VANISHED])
@pytest.mark.parametrize(
    ("others", "home"),
    [
        ([], "node-1"),
        ([volume("unbound", claim_uid="")], "node-1"),
        ([volume("old", is_released=True)], "node-1"),
        ([volume("rival")], "node-0"),
    ],
    ids=["alone", "unbound", "released", "rival"],
)
def test_unrecorded_files_of_another_node_are_only_for_a_volume_without_a_rival(content, others, home):
    assert place_volume(request({}, content, others=others)).home == home


@pytest.mark.parametrize(
    ("own", "other", "home"),
    [({}, {}, "node-1"), (AFFINITIES[0], {}, "node-0"), ({}, AFFINITIES[1], "node-0")],
    ids=["no affinity", "own", "of the other"],
)
def test_affinity_keeps_volumes_from_sharing_across_nodes(own, other, home):
    records = [record("node-1", "other", is_for_one_node=False)]
    asking = request(volume=volume(**SHARING, **own), others=[volume("other", **SHARING, **other)], records=records)
    assert place_volume(asking).home == home


@pytest.mark.parametrize(
    ("first", "second", "is_asked"), [(True, True, False), (True, False, True), (False, True, True)]
)
def test_volumes_for_several_nodes_share_unless_both_claims_ask_for_one(first, second, is_asked):
    volumes = (volume(allows_several_nodes=True, is_for_one_node=asked) for asked in (first, second))
    assert ask_to_share(*volumes) == is_asked


@pytest.mark.parametrize(("claim_uid", "is_for_one_node"), [("claim-other", False), ("earlier", True)])
def test_record_tells_only_what_the_current_claim_asks_for(claim_uid, is_for_one_node):
    recorded = record("node-1", "other", claim_uid=claim_uid, is_for_one_node=False)
    [other] = bound_others(request(others=[volume("other")], records=[recorded]))
    assert other.is_for_one_node == is_for_one_node


def test_new_home_is_neither_in_use_nor_recorded():
    plain = request(others=[volume("other")])
    copies = [*plain.copies, HostPathCopy(home="volume_data_1", **EMPTY)]
    records = [record("node-0", "other", node="node-1"), record("volume_data_2", "deleted")]
    assert place_volume(request(others=plain.others, copies=copies, records=records)).home == "volume_data_3"


@pytest.mark.parametrize(
    ("own", "fields", "unclaimed"),
    [
        (EMPTY, {}, ["node-1"]),
        (FILES, {}, []),
        (EMPTY, {"others": [volume("other")]}, []),
        (EMPTY, {"volume": volume(is_per_node=True)}, []),
    ],
    ids=["empty", "has files", "files of a living volume", "files per node"],
)
def test_only_an_empty_volume_is_told_of_files_that_belong_to_nobody(own, fields, unclaimed):
    records = [record("node-0", is_per_node=True), record("node-1", "other")]
    assert place_volume(request(own, FILES, records=records, **fields)).unclaimed == unclaimed


@pytest.mark.parametrize(
    ("records", "sharing"),
    [([record("node-0")], Sharing.SHARED), ([record("node-1")], Sharing.APART), ([], Sharing.UNDECIDED)],
)
def test_sharing_is_known_once_the_other_volume_has_a_record(records, sharing):
    assert sharing_with(volume(), "node-0", records) is sharing


@pytest.mark.parametrize(
    ("content", "fields", "uid", "is_kept"),
    [
        (EMPTY, {}, "deleted", False),
        (FILES, {}, "deleted", True),
        (VANISHED, {}, "deleted", True),
        (EMPTY, {}, "data", True),
        (EMPTY, {"volume": volume()}, "deleted", True),
        (EMPTY, {"mounted_from": "node-1"}, "deleted", True),
    ],
    ids=["emptied", "has files", "missing disk", "same volume", "no host", "in use"],
)
def test_volume_that_is_created_again_for_a_host_leaves_only_a_home_that_was_emptied(content, fields, uid, is_kept):
    records = [record("node-1", "other", uid="gone"), record("node-1", uid=uid)]
    mount = request({}, content, records=records, **{"volume": volume(only_node="node-0")} | fields)
    assert without_emptied_homes(mount).records == records[: 1 + is_kept]


@pytest.mark.parametrize(
    ("own_host", "other_host", "recorded_host", "home"),
    [
        ("", "", "", "node-1"),
        ("", "node-0", "", "node-1"),
        ("host", "host", "", "node-1"),
        ("", "node-2", "", "node-0"),
        ("", "node-2", "node-0", "node-1"),
    ],
    ids=["no host", "this node", "one label", "tied to another host", "left on this one"],
)
def test_volume_does_not_share_with_one_that_takes_its_files_to_another_host(own_host, other_host, recorded_host, home):
    recorded = record("node-1", "other", node="node-0", only_node=recorded_host)
    others = [volume("other", only_node=other_host)]
    assert place_volume(request(volume=volume(only_node=own_host), others=others, records=[recorded])).home == home


@pytest.mark.parametrize("affinity", AFFINITIES, ids=str)
def test_files_that_are_for_another_node_are_not_the_volumes_here(affinity):
    earlier = record("node-1", only_node="node-1", is_per_node=True)
    assert place_volume(request({}, FILES, volume=volume(**affinity), records=[earlier])).home == "node-0"
    assert sharing_with(volume(only_node="node-0"), "node-1", [earlier]) is Sharing.UNDECIDED


def test_volume_with_files_on_several_nodes_gets_those_of_the_pods_node():
    assert place_volume(request(FILES, FILES, node="node-1", records=BOTH_HOMES)).home == "node-1"


def test_volume_for_one_node_does_not_share_with_one_that_asks_for_it():
    assert not ask_to_share(volume(), volume(**SHARING)) and not ask_to_share(volume(**SHARING), volume())
