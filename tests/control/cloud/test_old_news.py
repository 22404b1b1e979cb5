"""No cloud controller destroys something for a reason that has ceased, or hits a successor of the same name."""

import pytest

from tests.control.cloud.scenes import SCENES
from tests.control.old_news import cases, play
from tests.sim.control.steered import in_virtual_time


@pytest.mark.parametrize(("scene", "twist"), cases(*SCENES))
@in_virtual_time
async def test_stale_state_causes_no_destructive_write(scene, twist):
    await play(scene(), twist)
