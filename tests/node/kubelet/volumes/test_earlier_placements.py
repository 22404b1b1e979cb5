"""After an upgrade, each volume keeps the files that an earlier release has given to it, and gets no other's."""

from pathlib import Path

import pytest

from minik8s.node.kubelet.volumes.earlier_placements import (
    EarlierTraces,
    doubtful_homes,
    with_earlier_records,
    with_possible_records,
)
from tests.node.kubelet.volumes.mount_requests import EMPTY, FILES, SHARING, VANISHED, record, request, volume

UPGRADE_S = 100
RIVAL = volume("rival", created_s=UPGRADE_S)
OF_0_9_0 = {"node": "", "claim_uid": ""}


def traces(*marked: str) -> EarlierTraces:
    return EarlierTraces(recorded_since_s=UPGRADE_S, marked_homes={Path("/data"): marked})


def old(**fields):
    return volume(created_s=UPGRADE_S, **fields)


def new(**fields):
    return volume(created_s=UPGRADE_S + 1, **fields)


@pytest.mark.parametrize(
    ("mount", "marked", "homes"),
    [
        (request(EMPTY, VANISHED, volume=old()), [], ["node-0", "node-1"]),
        (request(FILES, FILES, volume=old()), ["node-1"], ["node-1"]),
        (request(FILES, FILES, volume=old(), records=[record("node-1")]), [], ["node-1"]),
        # Beside a rival, only the node's own files or those that 0.8.0 has chosen can be the volume's.
        (request(FILES, FILES, volume=old(), others=[RIVAL]), [], ["node-0"]),
        (request(EMPTY, FILES, volume=old(), others=[RIVAL]), [], []),
        (request(FILES, FILES, volume=old(), others=[RIVAL]), ["node-1"], ["node-1"]),
        (request(FILES, FILES, volume=old(), others=[RIVAL], mounted_from="node-1"), ["node-0", "node-1"], ["node-1"]),
        # With an affinity, it has had the directory of its node, unless the affinity is newer than its files.
        (request(EMPTY, FILES, volume=old(is_per_node=True)), ["node-1"], ["node-0"]),
        (request({}, FILES, volume=old(is_per_node=True)), ["node-1"], []),
        (request(EMPTY, FILES, volume=old(only_node="node-0")), ["node-1"], ["node-0"]),
        (request({}, FILES, volume=old(only_node="node-0")), ["node-1"], ["node-1"]),
        (request({}, FILES, volume=old(only_node="node-0"), others=[RIVAL]), ["node-1"], []),
        (request({}, FILES, FILES, volume=old(only_node="node-2")), ["node-1"], ["node-2"]),
        # A new volume takes over what 0.8.0 has placed only if nothing else can claim that.
        (request(FILES, FILES, volume=new()), ["node-1"], ["node-1"]),
        (request(FILES, FILES, volume=new()), [], []),
        (request({}, FILES, volume=new(), others=[RIVAL]), ["node-1"], []),
        (request({}, FILES, volume=new(only_node="node-0")), ["node-1"], []),
        (request({}, FILES, volume=new(), records=[record("node-2", "deleted")]), ["node-1"], []),
        # What a running pod has is the volume's, but an empty directory only if the volume has no other.
        (
            request(FILES, FILES, volume=new(), records=[record("node-1")], mounted_from="node-0"),
            [],
            ["node-1", "node-0"],
        ),
        (request(EMPTY, FILES, volume=new(), records=[record("node-1")], mounted_from="node-0"), [], ["node-1"]),
        (request(EMPTY, FILES, volume=old(), mounted_from="node-0"), ["node-1"], ["node-1"]),
        (request(EMPTY, FILES, volume=old(), others=[RIVAL], mounted_from="node-0"), ["node-0", "node-1"], ["node-1"]),
        (request(EMPTY, volume=new(), mounted_from="node-0"), [], ["node-0"]),
    ],
)
def test_volume_gets_a_record_for_each_home_that_it_has_had(mount, marked, homes):
    records = with_earlier_records(mount, traces(*marked)).records
    assert [found.home for found in records if found.name == "data"] == homes


@pytest.mark.parametrize(("is_per_node", "node"), [(True, "node-0"), (False, "")])
def test_first_record_names_its_node_only_for_files_per_node(is_per_node, node):
    [first] = with_earlier_records(request(FILES, volume=old(is_per_node=is_per_node)), traces()).records
    assert (first.node, first.is_per_node) == (node, is_per_node)


@pytest.mark.parametrize(
    ("earlier", "is_kept"),
    [
        (record("node-1", uid="gone", **OF_0_9_0), False),
        (record("node-0", "deleted", **OF_0_9_0), False),
        (record("node-1", "deleted", **OF_0_9_0), True),
        (record("node-0", "deleted", "/data/inner", **OF_0_9_0), True),
        (record("node-0", "rival", **OF_0_9_0), True),
        (record("node-0", "deleted", node=""), True),
        (record("node-0", "deleted", claim_uid=""), True),
    ],
    ids=["name used again", "files taken over", "other home", "other path", "living", "has a claim", "has a node"],
)
def test_record_of_0_9_0_is_dropped_only_if_a_living_volume_has_succeeded_it(earlier, is_kept):
    mount = request(FILES, FILES, others=[RIVAL], records=[record("node-0"), earlier])
    assert with_earlier_records(mount, traces()).records == [record("node-0"), *[earlier] * is_kept]


@pytest.mark.parametrize(
    ("affinity", "homes", "stored", "node"),
    [
        ({}, 3, OF_0_9_0, ""),
        ({}, 1, OF_0_9_0, "node-0"),
        ({"only_node": "node-0"}, 3, OF_0_9_0, "node-0"),
        ({"only_node": "node-1"}, 3, OF_0_9_0, ""),
        ({"is_per_node": True}, 3, OF_0_9_0, "node-0"),
        ({}, 1, {"node": "node-1", "claim_uid": ""}, "node-1"),
        ({}, 1, {"node": ""}, ""),
    ],
)
def test_record_of_0_9_0_gets_a_node_only_if_the_volume_cannot_have_moved(affinity, homes, stored, node):
    others = [volume("other", **affinity)]
    mount = request(copies=request().copies[:homes], others=others, records=[record("node-0", "other", **stored)])
    [completed] = with_earlier_records(mount, traces()).records
    assert (completed.node, completed.is_per_node) == (node, "is_per_node" in affinity)


@pytest.mark.parametrize(
    ("other", "marked", "homes", "guesses"),
    [
        (RIVAL, [], 3, [("node-1", "node-1")]),
        (RIVAL, ["node-2"], 3, [("node-2", "")]),
        (RIVAL, ["node-2"], 2, [("node-2", "")]),
        (RIVAL, ["node-0"], 1, [("node-0", "node-0")]),
        (volume("around", "/", created_s=UPGRADE_S), [], 3, [("node-1", "node-1"), ("node-2", "node-2")]),
        (volume("young", created_s=UPGRADE_S + 1), ["node-2"], 3, []),
        (volume("recorded", created_s=UPGRADE_S), [], 3, []),
        (volume("sharing", created_s=UPGRADE_S, **SHARING), [], 3, []),
        (volume("sharing", created_s=UPGRADE_S, **SHARING), ["node-2"], 3, [("node-2", "")]),
    ],
)
def test_old_volume_without_a_record_may_be_wherever_its_files_can_be(other, marked, homes, guesses):
    records = [record("node-2", "recorded"), record("volume_own_1", "own")]
    copies = request(EMPTY, FILES).copies[:homes]
    mount = request(volume=new(**SHARING), copies=copies, others=[other], records=records)
    added = with_possible_records(mount, traces(*marked)).records[len(records) :]
    assert [(guess.home, guess.node) for guess in added] == guesses


@pytest.mark.parametrize(
    ("fields", "marked", "homes"),
    [
        ({"volume": old(), "others": [RIVAL]}, [], ["node-1"]),
        ({"volume": old()}, [], []),
        ({"volume": new(), "others": [RIVAL]}, [], []),
        ({"volume": old(), "others": [RIVAL], "records": [record("node-0")]}, [], []),
        ({"volume": old(only_node="node-0")}, ["node-1"], ["node-1"]),
        ({"volume": old(only_node="node-0"), "others": [RIVAL]}, [], []),
    ],
)
def test_files_are_doubtful_only_at_the_first_record_of_a_volume_that_can_have_had_them(fields, marked, homes):
    assert doubtful_homes(request(FILES, FILES, EMPTY, **fields), traces(*marked), [record("node-0")]) == homes
