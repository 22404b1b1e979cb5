"""Our controllers and our scheduler do in generated stories what upstream's did, but for `known_differences.toml`."""

import random
import re
import tomllib
from pathlib import Path

import pytest

from minik8s.api.documents import Document
from minik8s.client.client import Client
from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.controllers.manager import make_manager
from minik8s.control.controllers.shared.context import Config
from minik8s.control.scheduler import scheduler
from minik8s.control.scheduler.config.parsing import parse_configuration
from tests.conformance.controllers import recording
from tests.conformance.controllers.player import SCHEDULER_CONFIGURATION, play
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.helpers.clocks import LoopClock
from tests.helpers.thorough import IS_THOROUGH
from tests.sim.store.virtual_loop import run

# Three stories of each theme, and those in which a rare difference has shown.
USUAL_SEEDS = {*range(18), 28, 33, 44, 46, 52, 60, 71, 92, 103, 108, 110}
# In these stories, chance chooses among nodes with the same score. With this seed, we choose as upstream did.
TIE_BREAKERS = {5: 2, 53: 2, 59: 4}


async def replay(seed: int) -> list[Document]:
    clock = LoopClock()
    rng = random.Random(TIE_BREAKERS.get(seed, 1))
    config = CoreConfig(admission=AdmissionConfig(disabled=["TaintNodesByCondition"]))
    async with local_api(clock=clock, config=config) as api:
        client = Client(api.as_user(ADMIN), field_manager="control-plane")
        manager_config = Config(leader_elect=False, node_monitor_grace_s=3600)
        manager = make_manager(manager_config, client, clock=clock, rng=rng, identity="test")
        scheduler_config = scheduler.Config(settings=parse_configuration(SCHEDULER_CONFIGURATION), leader_elect=False)
        scheduling = scheduler.Scheduler(
            scheduler_config, client, clock=clock, rng=rng, identity="test", compile_selector=compile_selector
        )
        async with running(manager.run()), running(scheduling.run()):
            snapshots = await play(seed, api.as_user(ADMIN), clock, step_s=4)
        assert not any(loop.faults for loop in manager.loops)
    return snapshots


def known_differences() -> re.Pattern[str]:
    patterns = []
    for entry in tomllib.loads(Path(__file__).with_name("known_differences.toml").read_text()).values():
        seeds = "|".join(map(str, entry.get("seeds", [r"\d+"])))
        patterns += [rf"({seeds})@\d+ ({line})" for line in entry["lines"]]
    return re.compile("|".join(patterns))


@pytest.mark.long
@pytest.mark.parametrize("seed", [seed for seed in recording.load() if IS_THOROUGH or seed in USUAL_SEEDS])
def test_story_has_only_known_differences_from_upstream(seed: int) -> None:
    known = known_differences()
    differences = recording.differences(seed, run(replay(seed)))
    assert [line for line in differences if not known.match(line)] == []
