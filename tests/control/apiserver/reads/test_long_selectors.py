"""A long selector matches like a short one, but does not look up each of its keys."""

import random

from minik8s.api.syntax.selectors import parse_field_selector, parse_label_selector
from minik8s.control.apiserver.reads.long_selectors import field_matcher, label_matcher

VALUES = ("", "1", "2", "3", "x")
LABEL_TERMS = (
    "{k}",
    "!{k}",
    "{k}={v}",
    "{k}=={v}",
    "{k}!={v}",
    "{k} in (1,{v})",
    "{k} notin (2,{v})",
    "{k}>1",
    "{k}<3",
)


def test_long_selectors_select_what_their_terms_select():
    rng = random.Random(1)
    results = set()
    for _ in range(500):
        labels = [rng.choice(LABEL_TERMS).format(k=rng.choice("ab"), v=rng.choice(VALUES)) for _ in range(3)]
        fields = [rng.choice("ab") + rng.choice(["=", "!="]) + rng.choice(VALUES) for _ in range(2)]
        by_labels = parse_label_selector(",".join(labels * 10))
        by_fields = parse_field_selector(",".join(fields * 10), "ab")
        for selector, matcher in ((by_labels, label_matcher(by_labels)), (by_fields, field_matcher(by_fields))):
            for _ in range(5):
                values = {key: rng.choice(VALUES) for key in rng.sample("abc", 2)}
                assert matcher.matches(values) == selector.matches(values), (str(selector), values)
                results.add(selector.matches(values))
    assert results == {True, False}


def test_lookups_do_not_grow_with_the_selector():
    class Counting(dict):
        lookups = 0

        def get(self, *arguments):
            self.lookups += 1
            return super().get(*arguments)

    values = Counting(a="x")
    assert label_matcher(parse_label_selector(",".join(f"!b{number}" for number in range(1000)))).matches(values)
    assert field_matcher(parse_field_selector(",".join(f"a!={number}" for number in range(1000)), "a")).matches(values)
    assert values.lookups <= 2
