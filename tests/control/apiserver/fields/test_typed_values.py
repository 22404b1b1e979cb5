"""What a configuration has, merged and found again."""

from hypothesis import given, settings

from minik8s.control.apiserver.fields import typed_values
from minik8s.control.apiserver.fields.managed_fields import APPLY, FieldManager
from tests.control.apiserver.fields.steps import (
    MANAGERS,
    POD,
    PODS,
    STEPS,
    applied,
    fields_of,
    sequence,
    with_empty_maps,
)


@given(STEPS, PODS, MANAGERS)
@settings(max_examples=60, deadline=None)
def test_applied_fields_are_set_and_owned(steps, config, manager):
    live, entries = applied(sequence(steps), config, manager)
    mine = [entry["fieldsV1"] for entry in entries if FieldManager(manager, APPLY, "v1").owns_entry(entry)]
    assert mine == ([fields_of(config)] if fields_of(config) else [])
    assert with_empty_maps(typed_values.merge(POD, live, config)) == with_empty_maps(live)
