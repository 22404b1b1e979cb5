"""Our API server accepts, refuses, prunes and defaults as kube-apiserver 1.37.3 did for the generated schemas."""

import json

import pytest

from tests.conformance.schemas.cases import PLACES, cases_at
from tests.conformance.schemas.verdicts import RECORDED, is_known_difference, try_case, verdict
from tests.control.apiserver.harness import scenario
from tests.control.apiserver.serving import World

pytestmark = pytest.mark.long


@pytest.mark.parametrize("place", PLACES)
@scenario
async def test_every_keyword_gets_the_verdict_of_kube_apiserver(place, tmp_path):
    world, recorded = World(tmp_path), json.loads(RECORDED.read_text())
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        for case in cases_at(place):
            for exchange, expected in zip(await try_case(session, case), recorded[case.name].split(), strict=True):
                assert verdict(exchange) == expected or is_known_difference(case, exchange, expected), (
                    case.name,
                    exchange,
                )
