"""Which events are planned, and how the command line names them."""

import pytest

from minik8s.api.nodes.simulation import LOST
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.events.catalog import check_event_kind, describe_omitted_events, plan_events
from minik8s.rehearsal.events.event import InstalledSource
from minik8s.rehearsal.setup.nodes import DEFAULT_CAPACITY, DEFAULT_ZONES, uniform_nodes
from minik8s.rehearsal.setup.source import SourceVersions
from minik8s.rehearsal.setup.versions import SourceVersion
from minik8s.rehearsal.verdict.findings import EventName
from tests.rehearsal.objects import state, web


def planned(*only: str) -> list[str]:
    objects = [*uniform_nodes(4, DEFAULT_ZONES, DEFAULT_CAPACITY), *web("Deployment", 1, ["node-0"])]
    installed = InstalledSource(SourceVersions(SourceVersion(())), state(objects))
    return [*map(str, plan_events(installed, EventName(*only) if only else None))]


def test_by_default_a_zone_is_only_lost_if_it_has_several_nodes() -> None:
    assert planned() == [
        *("upgrade-nodes with-spare", "upgrade-nodes without-spare"),
        *("lose node-0", "lose node-1", "lose node-2", "lose node-3", "lose local-a"),
        *("restart deployment/web", "reinstall"),
    ]


@pytest.mark.parametrize(
    ("only", "expected"),
    [
        (("lose", "local-b"), ["lose local-b"]),
        (("restart", "web"), ["restart deployment/web"]),
        (("drain",), ["drain node-0", "drain node-1", "drain node-2", "drain node-3"]),
    ],
)
def test_an_event_can_be_named_alone(only: tuple[str, ...], expected: list[str]) -> None:
    assert planned(*only) == expected


@pytest.mark.parametrize(
    ("only", "message"),
    [
        (("lose", "eu-west"), "has no target `eu-west`; it has local-a, .*, node-3"),
        (("upgrade",), "needs the previous version in --from"),
        (("scale",), "no HorizontalPodAutoscaler"),
    ],
)
def test_an_event_that_cannot_be_planned_says_why(only: tuple[str, ...], message: str) -> None:
    with pytest.raises(RehearsalError, match=message):
        planned(*only)


def test_a_misspelled_event_gets_a_suggestion() -> None:
    with pytest.raises(RehearsalError, match="did you mean `upgrade-nodes`"):
        check_event_kind("upgrade-node")


def test_a_copy_gets_a_long_series_of_events_only_if_it_is_named() -> None:
    objects = [*uniform_nodes(12, DEFAULT_ZONES, DEFAULT_CAPACITY), *web("Deployment", 1, ["node-0"])]
    objects[0]["metadata"]["annotations"][LOST] = "true"
    objects[-3]["spec"]["nodeName"] = "node-1"
    copy = InstalledSource(SourceVersions(SourceVersion(())), state(objects), is_copy=True)
    assert [*map(str, plan_events(copy))] == [
        *("upgrade-nodes with-spare", "upgrade-nodes without-spare"),
        *("lose local-a", "lose local-b", "lose local-c", "restart deployment/web"),
    ]
    assert [*describe_omitted_events(copy)] == [
        "The 11 events for the loss of each node were not tried. Name the event `lose`, with or without a target."
    ]
    assert len(plan_events(copy, EventName("lose"))) == 11 + 3
