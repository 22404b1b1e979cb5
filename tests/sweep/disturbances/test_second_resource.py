"""Two resources of one namespace must keep their pods apart."""

import pytest

from minik8s.sweep.disturbances.second_resource import SecondResource, services_with_foreign_pods
from tests.sweep.disturbances.test_catalog import NAMES, WEBSITE, document, undisturbed


@pytest.mark.parametrize(
    ("name", "selector", "count"),
    [("web", {"app": "site"}, 1), ("web", {"app": "site", "instance": "web"}, 0), ("all", {"app": "site"}, 0)],
    ids=["too wide", "own pods", "for all resources"],
)
def test_a_service_must_not_select_the_pods_of_another_resource(
    name: str, selector: dict[str, str], count: int
) -> None:
    second = document("Website", "second", metadata={"uid": "second"})
    pod = document("Pod", "second-0", "second", metadata={"labels": {"app": "site", "instance": "second"}})
    service = document("Service", name, "Website", spec={"selector": selector})
    assert len([*services_with_foreign_pods([WEBSITE, second, pod, service], NAMES)]) == count


def test_a_resource_whose_spec_has_its_own_name_gets_no_second_one() -> None:
    assert [*SecondResource.plan(undisturbed())]
    assert not [*SecondResource.plan(undisturbed(manifest=[WEBSITE | {"spec": {"deploymentName": "web"}}]))]
