"""Which nodes a pod asks for."""

import msgspec
import pytest

from minik8s.api.core_v1 import Node, PodSpec
from minik8s.api.nodes import node_selectors

NODE = msgspec.convert({"metadata": {"name": "n1", "labels": {"zone": "a", "cores": "8"}}}, Node)


def term(key, operator, *values, part="matchExpressions"):
    return {part: [{"key": key, "operator": operator, "values": list(values)}]}


def is_wanted(*terms, **spec):
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": list(terms)}}}
    spec = {"containers": [], **spec, **({"affinity": affinity} if terms else {})}
    return node_selectors.pod_matches_node(msgspec.convert(spec, PodSpec), NODE)


@pytest.mark.parametrize(
    ("asked", "expected"),
    [
        (term("zone", "In", "a", "b"), True),
        (term("zone", "NotIn", "a"), False),
        (term("rack", "NotIn", "a"), True),
        (term("zone", "Exists"), True),
        (term("rack", "DoesNotExist"), True),
        (term("cores", "Gt", "4"), True),
        (term("cores", "Lt", "8"), False),
        (term("zone", "Gt", "4"), False),
        (term("rack", "Lt", "4"), False),
        (term("metadata.name", "In", "n1", part="matchFields"), True),
        (term("metadata.name", "In", "n2", part="matchFields"), False),
        ({}, False),
    ],
)
def test_node_selector_term_operators_match_node_labels(asked, expected):
    assert is_wanted(asked) is expected


def test_node_must_match_the_node_selector_and_one_node_affinity_term():
    assert is_wanted(term("zone", "In", "z"), term("zone", "In", "a"))
    assert not is_wanted(term("zone", "In", "a"), nodeSelector={"cores": "4"})
    assert is_wanted(nodeSelector={"cores": "8", "zone": "a"})
