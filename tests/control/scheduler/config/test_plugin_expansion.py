"""Which plugins a profile has where, and with what weights."""

import pytest

from minik8s.control.scheduler.config.parsing import parse_configuration
from minik8s.control.scheduler.config.plugin_expansion import POINTS, enabled_plugins

HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\nprofiles: [{plugins: %s}]"
SCORES = {
    "TaintToleration": 3,
    "NodeAffinity": 2,
    "NodeResourcesFit": 1,
    "VolumeBinding": 1,
    "PodTopologySpread": 2,
    "InterPodAffinity": 2,
    "DynamicResources": 2,
    "NodeResourcesBalancedAllocation": 1,
    "ImageLocality": 1,
}


def plugins(text, more=None):
    known = dict(POINTS) | (more or {})
    return enabled_plugins(parse_configuration((HEAD % text).encode()).profiles[0], known.get)


def without(*names, **more):
    return {name: weight for name, weight in SCORES.items() if name not in names} | more


@pytest.mark.parametrize(
    ("text", "scores"),
    [
        ("{}", SCORES),
        ("{score: {disabled: [{name: ImageLocality}]}}", without("ImageLocality")),
        ("{score: {disabled: [{name: '*'}]}}", {}),
        ("{score: {disabled: [{name: '*'}], enabled: [{name: NodeAffinity}]}}", {"NodeAffinity": 1}),
        ("{score: {enabled: [{name: ImageLocality, weight: 5}]}}", SCORES | {"ImageLocality": 5}),
        ("{score: {enabled: [{name: TaintToleration}]}}", SCORES | {"TaintToleration": 1}),
        ("{multiPoint: {enabled: [{name: NodeAffinity, weight: 7}]}}", SCORES | {"NodeAffinity": 7}),
        ("{multiPoint: {disabled: [{name: NodeAffinity}]}}", without("NodeAffinity")),
        (
            "{multiPoint: {enabled: [{name: NodeAffinity, weight: 7}]}, "
            "score: {enabled: [{name: NodeAffinity, weight: 3}]}}",
            SCORES | {"NodeAffinity": 3},
        ),
        ("{multiPoint: {enabled: [{name: Mine, weight: 4}]}}", SCORES | {"Mine": 4}),
    ],
)
def test_score_weights_follow_the_profile(text, scores):
    assert plugins(text, {"Mine": {"score"}})["score"] == scores


def test_filter_plugins_run_in_upstream_order_with_custom_plugins_last():
    more = {"A": {"filter"}, "B": {"filter"}}
    found = list(
        plugins("{multiPoint: {enabled: [{name: A}]}, filter: {enabled: [{name: B}, {name: NodeName}]}}", more)[
            "filter"
        ]
    )
    assert found[:3] == ["NodeName", "NodeUnschedulable", "TaintToleration"] and found[-2:] == ["A", "B"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            "{score: {enabled: [{name: NodeName}]}}",
            'profiles[0].plugins.score.enabled[0]: plugin "NodeName" does not extend ScorePlugin plugin',
        ),
        (
            "{filter: {enabled: [{name: NodeName}, {name: Nobody}]}}",
            'profiles[0].plugins.filter.enabled[1]: FilterPlugin "Nobody" does not exist',
        ),
        (
            "{multiPoint: {enabled: [{name: Nobody}]}}",
            'profiles[0].plugins.multiPoint.enabled[0]: PreFilterPlugin "Nobody" does not exist',
        ),
        (
            "{bind: {disabled: [{name: '*'}]}}",
            "profiles[0].plugins.bind: "
            'at least one bind plugin is needed for profile with scheduler name "default-scheduler"',
        ),
        (
            "{queueSort: {disabled: [{name: PrioritySort}]}}",
            "profiles[0].plugins.queueSort: only one queue sort plugin required for profile with scheduler name "
            '"default-scheduler", but got 0',
        ),
        (
            "{multiPoint: {enabled: [{name: NodeName}, {name: NodeName}]}}",
            'profiles[0].plugins.multiPoint.enabled[0]: plugin "NodeName" already registered as "filter"',
        ),
    ],
)
def test_invalid_plugin_list_is_rejected_with_the_field_path(text, message):
    with pytest.raises(ValueError) as caught:
        plugins(text)
    assert str(caught.value) == message
