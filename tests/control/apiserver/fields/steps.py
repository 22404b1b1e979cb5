"""Random objects, and what comes of applies and updates of them by several managers."""

import json

from hypothesis import strategies as st
from lightkube.models.core_v1 import Pod

from minik8s.control.apiserver.fields import apply, typed_values
from minik8s.control.apiserver.fields.managed_fields import (
    APPLY,
    FieldManager,
    FieldTrackingRules,
    entries_after_update,
)
from minik8s.control.apiserver.fields.topology_builtin import kind_topology, zero_value_of
from minik8s.kit.data.json_tree import deep_copy

POD = kind_topology(Pod)
TERMS = FieldTrackingRules(POD, zero_value_of(Pod))
NOW = "2026-01-01T00:00:00Z"
NAMES = st.sampled_from(["a", "b", "c"])
TEXTS = st.sampled_from(["1", "2", ""])


def unique(items, key):
    """The elements, of each key the first."""
    return list({item[key]: item for item in reversed(items)}.values())[::-1]


def of(**fields):
    """Objects with some of these fields."""
    return st.fixed_dictionaries({}, optional=fields)


# Lists of elements that are owned one by one are not empty here: whether an empty one is there or not is nobody's.
ENV = st.lists(st.fixed_dictionaries({"name": NAMES}, optional={"value": TEXTS}), min_size=1, max_size=3).map(
    lambda items: unique(items, "name")
)
CONTAINER = st.fixed_dictionaries(
    {"name": NAMES},
    optional={
        "image": TEXTS,
        "args": st.lists(TEXTS, max_size=2),
        "env": ENV,
        "resources": of(limits=st.dictionaries(NAMES, TEXTS, max_size=2)),
    },
)
SPEC = of(
    containers=st.lists(CONTAINER, min_size=1, max_size=3).map(lambda items: unique(items, "name")),
    nodeSelector=st.dictionaries(NAMES, TEXTS, max_size=2),
    securityContext=of(runAsUser=st.integers(0, 2), fsGroup=st.integers(0, 2)),
    tolerations=st.lists(of(key=NAMES), max_size=2),
)
METADATA = of(
    labels=st.dictionaries(NAMES, TEXTS, max_size=3), finalizers=st.lists(NAMES, min_size=1, max_size=2, unique=True)
)
PODS = st.builds(
    lambda metadata, spec: {"apiVersion": "v1", "kind": "Pod", "metadata": metadata | {"name": "p"}, "spec": spec},
    METADATA,
    SPEC,
)
MANAGERS = st.sampled_from(["x", "y", "z"])


def applied(state, config, manager, *, force=True):
    live, entries = state
    writer = FieldManager(manager, APPLY, "v1")
    return apply.apply(entries, live, deep_copy(config), writer, TERMS, force=force, now=NOW)


def updated(state, new, manager):
    live, entries = state
    return new, entries_after_update(entries, live, new, FieldManager(manager, "Update", "v1"), TERMS, NOW)


def sequence(steps):
    """What comes of applies and updates by several managers."""
    state = (None, [])
    for is_apply, document, manager in steps:
        if is_apply:
            state = applied(state, document, manager)
        else:
            state = updated(state, document, manager)
    return state


STEPS = st.lists(st.tuples(st.booleans(), PODS, MANAGERS), min_size=1, max_size=4)


def with_empty_maps(document):
    """An apply leaves null for a map that it has emptied, and the next one puts `{}` there, as upstream does."""
    return json.loads(json.dumps(document).replace("null", "{}"))


def fields_of(document):
    return typed_values.to_field_set(POD, document)
