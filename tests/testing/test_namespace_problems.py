"""What the report of a failed test says about its namespace."""

import pytest

from minik8s.testing.namespace_problems import format_problems
from minik8s.tools.why.surveys.survey import AffectedObject, Survey, SurveyEntry
from tests.tools.why.cluster_states import ask, own_node, pod


@pytest.mark.parametrize(("reason", "lacks_image"), [("ErrImagePull", True), ("RunContainerError", False)])
def test_report_says_how_a_test_loads_a_missing_image(reason: str, lacks_image: bool) -> None:
    web = pod("web", state={"state": {"waiting": {"reason": reason, "message": "no route"}}})
    problem = SurveyEntry((AffectedObject("Pod shop/web", "uid"),), (ask([web, own_node()]),))
    assert ("minik8s.load_image" in format_problems(Survey(namespace="shop", problems=(problem,)))) == lacks_image
