"""Hardly anything of a pod may change."""

import pytest

from tests.control.apiserver.resources.kinds import container, pod, update_faults

ONLY = "spec: Forbidden: pod updates may not change fields other than `spec.containers[*].image`"


@pytest.mark.parametrize(
    ("new", "expected"),
    [
        (pod({"name": "c", "image": "nginx:2"}), []),
        (pod(tolerations=[{"key": "a", "operator": "Exists"}]), []),
        (pod(activeDeadlineSeconds=5), []),
        (pod(nodeName="n1"), [ONLY]),
        (pod(container(env=[{"name": "A"}])), [ONLY]),
        (pod(container("d")), [ONLY]),
        (
            pod(container(), container("d")),
            ["spec.containers: Forbidden: pod updates may not add or remove containers"],
        ),
        (pod({"name": "c", "imagePullPolicy": "IfNotPresent"}), ["spec.containers[0].image: Required value"] * 2),
    ],
)
def test_most_pod_spec_fields_are_immutable(new, expected):
    found = update_faults("Pod", new | {"status": {"phase": "Failed"}}, pod())
    assert [error.partition(",")[0] for error in found] == expected


def test_existing_toleration_is_immutable_except_for_toleration_seconds():
    def with_seconds(seconds, key="a"):
        return pod(
            tolerations=[{"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}]
        )

    assert update_faults("Pod", with_seconds(5), with_seconds(9)) == []
    assert update_faults("Pod", with_seconds(5, "b"), with_seconds(5)) == [
        "spec.tolerations: Forbidden: existing toleration can not be modified except its tolerationSeconds"
    ]


def _required(*terms):
    keys = [[{"key": key, "operator": "Exists"} for key in term] for term in terms]
    selector = {"nodeSelectorTerms": [{"matchExpressions": each} for each in keys]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": selector}}


TERMS = "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms"


@pytest.mark.parametrize(
    ("new", "old", "expected"),
    [
        ({"nodeSelector": {"a": "1"}}, {}, []),
        ({"nodeSelector": {"a": "1", "b": "2"}}, {"nodeSelector": {"a": "1"}}, []),
        ({"nodeSelector": {"a": "2"}}, {"nodeSelector": {"a": "1"}}, ["spec.nodeSelector"]),
        ({"affinity": _required("a", "b")}, {}, []),
        ({"affinity": _required("ab", "b")}, {"affinity": _required("a", "b")}, []),
        ({"affinity": _required("b")}, {"affinity": _required("a")}, [f"{TERMS}[0]"]),
        ({"affinity": _required("a", "b")}, {"affinity": _required("a")}, [TERMS]),
        ({"affinity": {"podAffinity": {}}}, {}, ["spec"]),
        ({"priority": 5}, {}, ["spec"]),
    ],
)
def test_node_selector_and_affinity_of_a_scheduling_gated_pod_can_only_be_narrowed(new, old, expected):
    gates = [{"name": "example.com/a"}]
    found = update_faults("Pod", pod(**new), pod(schedulingGates=gates, **old))
    assert [error.partition(":")[0] for error in found] == expected
    assert update_faults("Pod", pod(**new), pod(**old)) != [], "without a gate nothing may change"
