"""An annotation for the engine `fake` that has no effect is named."""

from pathlib import Path

import pytest

from minik8s.api.core_v1 import NODES
from minik8s.node.kubelet.pods.simulated_annotations import describe_ignored_pod_annotations
from tests.node.kubelet.simulated_node import simulated_node, without_threads


@pytest.mark.parametrize(
    ("key", "value", "problem"),
    [
        ("fake.minik8s.io/exit-code", "1", None),
        ("web.fake.minik8s.io/oom-killed", "true", None),
        ("fake.minik8s.io/missing", "wait", None),
        ("example.com/completion", "soon", None),
        ("kubernetes.io/memory", "1", None),
        ("exit-code", "1", None),
        ("fake.minik8s.io/exitcode", "1", "did you mean exit-code?"),
        ("fake.minik8s.io/OOMKilled", "true", "did you mean oom-killed?"),
        ("fake.minik8s.com/exit-code", "1", "did you mean fake.minik8s.io/exit-code?"),
        ("fake.minik8s.io/fail", "1", "the known names are start-error, "),
        ("other.fake.minik8s.io/exit-code", "1", "the pod has no container other"),
        ("web.fake.minik8s.io/missing", "ignore", "is ignored"),
        ("fake.minik8s.io/completion", "no", "its value must be never or at-once"),
    ],
)
def test_annotation_of_a_pod_is_named_if_it_has_no_effect(key: str, value: str, problem: str | None) -> None:
    messages = list(describe_ignored_pod_annotations({key: value}, ["web"]))
    assert [key in message and problem in message for message in messages] == ([True] if problem else [])


@without_threads
async def test_misspelt_annotations_of_a_pod_and_a_node_get_events(tmp_path: Path) -> None:
    async with simulated_node(tmp_path, is_short=True) as node:
        await node.create("a", fake={"exitcode": "1"})
        await node.client.patch(NODES, "n1", {"metadata": {"annotations": {"fake.minik8s.io/lots": "true"}}})
        await node.wait(lambda: all("IgnoredAnnotation" in node.events[name] for name in ("a", "n1")))
