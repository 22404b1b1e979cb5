"""What expressions cost at most, by upstream's numbers."""

import pytest

from minik8s.control.apiserver.cel.checker import check_expression
from minik8s.control.apiserver.cel.cost_estimation import estimate_max_cost
from minik8s.control.apiserver.schemas.cel_types import declare_schema_type
from tests.control.apiserver.schemas.samples import NUMBER, TEXT, listed


def mapped(values, **more):
    return {"type": "object", "additionalProperties": values, **more}


def formatted(name):
    return TEXT | {"format": name}


COSTS = [  # as kube-apiserver 1.36 estimates them
    (listed(NUMBER), "self.all(x, true)", 4718591),
    (listed(NUMBER, maxItems=10), "self.all(x, true)", 32),
    (listed(TEXT), "self.all(x, true)", 3145727),
    (listed({"type": "boolean"}), "self.all(x, true)", 1887437),
    (listed(listed(NUMBER)), "self.all(x, true)", 3145727),
    (listed({"x-kubernetes-int-or-string": True}), "self[0] == 5", 3),
    (listed(NUMBER, maxItems=10), "self.all(x, self.all(y, true))", 352),
    (listed(NUMBER, maxItems=10), "self.all(x, self.all(y, self.all(z, true)))", 3552),
    (listed(NUMBER, maxItems=3 * 1024 * 2048), "self.all(x, x == 0.0)", 25165826),
    (listed(TEXT), "self[1] == self[1]", 314577),
    (mapped(NUMBER), "self.all(x, true)", 1348169),
    (mapped(TEXT, maxProperties=3), "self.all(x, true)", 11),
    (listed(mapped(NUMBER)), "self.all(x, x.y == 25.2)", 6291452),
    (TEXT, "self.contains('test')", 314574),
    (TEXT | {"maxLength": 10}, "self.contains('test')", 5),
    (TEXT | {"maxLength": 50}, 'self.matches("x")', 22),
    (TEXT, "self.startsWith('test')", 2),
    (TEXT, 'size(self + "hello") > size("hello")', 314578),
    (TEXT, "self.find('[0-9]+') == ''", 629147),
    (listed(formatted("duration")), "self.all(x, true)", 2359295),
    (listed(formatted("date")), "self.all(x, true)", 725936),
    (listed(formatted("date-time")), "self[2].getMinutes() == 45", 4),
]


@pytest.mark.parametrize(("schema", "rule", "cost"), COSTS)
def test_expressions_cost_what_they_cost_upstream(schema, rule, cost):
    place = declare_schema_type(schema)
    kind = place.cel_type("self")
    assert estimate_max_cost(check_expression(rule, {"self": kind}), place.max_size_at) == cost
