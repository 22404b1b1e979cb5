"""Selections as people write them."""

import pytest

from minik8s.api.fault_injection.request_filter_parsing import build_request_filter


@pytest.mark.parametrize(
    ("verbs", "resources", "said"),
    [
        (["write"], [], "unknown verb 'write'; supported: get, list,"),
        ([], ["configmap"], "write resources as in RBAC rules: configmaps, not configmap"),
        ([], ["Pods/status"], "pods/status, not Pods/status"),
        ([], ["widgets.example.com/status"], "widgets/status, not widgets.example.com/status"),
    ],
)
def test_unknown_filter_values_are_rejected(verbs: list[str], resources: list[str], said: str) -> None:
    with pytest.raises(ValueError, match=said):
        build_request_filter(verbs, resources)


def test_filter_accepts_subresources_custom_resources_and_wildcards() -> None:
    named = ("pods/log", "endpoints", "widgets", "deploy*")
    assert build_request_filter(["get"], named).resources == named
