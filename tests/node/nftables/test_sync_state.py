"""When all rules are loaded again."""

import asyncio

import pytest

from minik8s.node.nftables.sync_state import RuleSyncState
from tests.sim.control.steered import in_virtual_time


@pytest.mark.parametrize("has_changes", [False, True])
@pytest.mark.parametrize(("load_s", "period_s"), [(1, 31), (10, 210)])
@in_virtual_time
async def test_all_rules_are_loaded_periodically_although_no_damage_is_found(has_changes, load_s, period_s):
    async def find_no_damage() -> str:
        return ""

    state = RuleSyncState()
    state.mark_changed()
    reloads_s = []
    async with asyncio.timeout(1000):
        while len(reloads_s) < 3:
            if await state.wait_for_change(find_no_damage):
                reloads_s.append(asyncio.get_running_loop().time())
            state.begin()
            await asyncio.sleep(load_s)
            state.finish()
            if has_changes:
                state.mark_changed()
    assert reloads_s[2] - reloads_s[1] == pytest.approx(period_s, abs=load_s)
