"""Hands of queues."""

from collections import Counter
from itertools import permutations

from minik8s.control.apiserver.fairness.dispatcher import deal_hand, shuffle_shard_queues


def test_each_hash_value_selects_one_hand_of_queues():
    dealt = [deal_hand(number, 5, 3) for number in range(5 * 4 * 3)]
    assert sorted(dealt) == sorted(permutations(range(5), 3))


def test_each_flow_gets_its_own_set_of_queues():
    hands = [shuffle_shard_queues("global-default", f"user-{number}", queues=128, size=6) for number in range(300)]
    assert all(len(set(hand)) == 6 for hand in hands)
    greedy = set(hands[0])
    assert not [hand for hand in hands[1:] if set(hand) <= greedy], "somebody always has a queue to himself"
    assert max(Counter(number for hand in hands for number in hand).values()) < 40
