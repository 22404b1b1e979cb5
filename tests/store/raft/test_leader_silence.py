"""How long followers wait for a silent leader, at an election timeout of one second."""

import pytest

from minik8s.store.raft.leader_silence import LeaderSilenceLimit
from tests.store.raft.cores import config_of


@pytest.mark.parametrize(
    ("delays_s", "range_s"), [([], [0.5, 0.6]), ([0.01], [0.5, 0.6]), ([0.14, 0.01], [0.8, 1.28]), ([9], [1, 2])]
)
def test_election_timeout_grows_with_the_longest_delay_from_half_to_twice_the_setting(delays_s, range_s):
    limit = LeaderSilenceLimit(config_of())
    for delay_s in delays_s:
        limit.record_delay(delay_s, 1000)
    assert [limit.election_timeout_s(1000, chance) for chance in (0, 1)] == pytest.approx(range_s)


@pytest.mark.parametrize("limits_s", [{1: 1, 30: 1, 60: 0.5}, {60: 0.5}], ids=["asked meanwhile", "not asked"])
def test_delay_counts_for_half_a_minute_and_is_forgotten_after_a_minute(limits_s):
    limit = LeaderSilenceLimit(config_of())
    limit.record_delay(9, 1000)
    assert {age_s: limit.limit_s(1000 + age_s) for age_s in limits_s} == limits_s
