"""The generated table of facts about fields fits the models, and decides by model and field."""

import importlib
from importlib.resources import files

import pytest
from lightkube.models import autoscaling_v2, core_v1, discovery_v1

from minik8s.api.field_facts import FieldFacts, facts_of_fields, is_atomic
from minik8s.control.apiserver.bodies.normalization import canonicalize


def test_every_line_of_the_table_names_a_field_of_a_model():
    lines = files("minik8s.api").joinpath("field_facts.txt").read_text().splitlines()
    names = [line.split()[0] for line in lines if not line.startswith(("#", " "))]
    assert "core_v1.Pod" in names
    for name in names:
        module, _, model_name = name.partition(".")
        package = "minik8s.control.apiserver.removed_versions" if "beta" in module else "lightkube.models"
        model = getattr(importlib.import_module(f"{package}.{module}"), model_name)
        assert facts_of_fields(model).keys() <= set(model.__struct_encode_fields__), "run scripts/gen-field-facts"


def test_facts_are_read_with_their_types():
    assert facts_of_fields(core_v1.ServiceSpec)["ports"] == FieldFacts(
        patch_strategy=("merge",), merge_key="port", list_type="map", list_keys=("port", "protocol")
    )
    assert facts_of_fields(core_v1.ServicePort)["protocol"] == FieldFacts(enum=("SCTP", "TCP", "UDP"), default="TCP")
    assert is_atomic(core_v1.ObjectReference)
    assert not is_atomic(core_v1.PodSpec)


@pytest.mark.parametrize(
    ("model", "sent", "stored"),
    [
        (core_v1.EndpointPort, {"name": "", "port": 80}, {"port": 80}),
        (discovery_v1.EndpointPort, {"name": "", "port": 80}, {"name": "", "port": 80}),
        (autoscaling_v2.HPAScalingRules, {"policies": []}, {"policies": []}),
    ],
)
def test_the_model_decides_whether_an_empty_value_is_kept(model, sent, stored):
    canonicalize(sent, model)
    assert sent == stored
