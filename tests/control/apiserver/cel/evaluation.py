"""One object, and short ways to ask what expressions about it come to."""

import pytest

from minik8s.control.apiserver import cel
from minik8s.control.apiserver.cel import DYN, CelError
from minik8s.control.apiserver.cel.checker import check_expression

SELF = {
    "replicas": 3,
    "minReplicas": 1,
    "maxReplicas": 5,
    "name": "web-1",
    "ratio": 0.5,
    "namespace": "ns",
    "x-y.z": {"a/b": 1},
    "details": {"a": 1, "b": 2},
    "items": [{"name": "a", "port": 80}, {"name": "b", "port": 443}],
    "nothing": None,
    "expired": "2020-01-01T00:00:00Z",
}
OLD = SELF | {"replicas": 2}


def evaluate(source, **more):
    bindings = {"self": SELF, "oldSelf": OLD} | more
    return cel.compile_without_type_check(source, bindings).evaluate(bindings)


def holds(source):
    """Whether an expression is true, which new rules may contain."""
    assert str(check_expression(source, dict.fromkeys(("self", "oldSelf"), DYN)).result_type) == "bool"
    return evaluate(source) is True


def holds_if_stored(source):
    """Whether an expression is true, which only stored rules may contain."""
    assert "ERROR: <input>:1" in error_message(source).message
    return evaluate(source) is True


def failure(source):
    """Why an evaluation fails."""
    with pytest.raises(CelError) as caught:
        evaluate(source)
    return caught.value.message


def error_message(source):
    """What is wrong with an expression, found before it runs."""
    with pytest.raises(CelError) as caught:
        cel.compile(source, {"self": DYN})
    return caught.value
