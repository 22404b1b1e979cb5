"""Our API server accepts, refuses, prunes and defaults as kube-apiserver 1.34.3 did for the generated schemas."""

import json

import pytest

from tests.conformance.schemas.cases import PLACES, cases_at
from tests.conformance.schemas.verdicts import RECORDED, try_case, verdict
from tests.control.apiserver.harness import scenario
from tests.control.apiserver.serving import World

pytestmark = pytest.mark.slow


def is_known_difference(case, exchange, expected):
    _, request, status, response = exchange
    has_range = "format int32" in case.name or "format float" in case.name
    if has_range and status == 422 and "Checked value must be of type" in response["message"]:
        return True  # Kubernetes 1.36 checks these ranges; 1.34 does not.
    has_rule = "transition rule" in case.name or "optionalOldSelf" in case.name
    return has_rule and status < 300 and expected == "422" and "4.0" in json.dumps(request)  # Upstream's rules fail.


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
