"""Manifests that a current cluster would refuse, or with which the operator would not start."""

import pytest

from minik8s.control.apiserver.schemas.structural_validation import check_structure
from minik8s.tools.install.installation_plan import plan_installation
from minik8s.tools.install.manifest_repair import invented_value, repair_manifests, unset_variables
from minik8s.tools.install.samples import parse_objects
from minik8s.tools.install.stand_ins import operator_deployment, schemaless_definition
from tests.tools.install.manifests import OLD_DEFINITION


def test_a_definition_in_v1beta1_gets_versions_with_a_structural_schema() -> None:
    (definition,), repairs, is_refused = repair_manifests(parse_objects(OLD_DEFINITION), "default", ())
    (version,) = definition["spec"]["versions"]
    schema = version["schema"]["openAPIV3Schema"]
    assert (definition["apiVersion"], version["name"]) == ("apiextensions.k8s.io/v1", "v1alpha1")
    assert (version["subresources"], version["additionalPrinterColumns"][0]["jsonPath"]) == (
        {"status": {}},
        ".spec.size",
    )
    assert check_structure(schema, "") == []
    assert schema["properties"]["spec"]["x-kubernetes-preserve-unknown-fields"]
    assert repairs == ["with v1 in place of v1beta1, which Kubernetes has removed, for CustomResourceDefinition"]
    assert is_refused


def test_an_installation_with_definitions_in_v1beta1_can_be_planned_before_its_repair() -> None:
    (definition,) = parse_objects(OLD_DEFINITION)
    assert plan_installation([definition], []).unserved == []
    client = {"service": {"namespace": "shop", "name": "converter"}}
    definition["spec"]["versions"] = [{"name": "v1alpha1"}, {"name": "v1"}]
    definition["spec"]["conversion"] = {"strategy": "Webhook", "webhookClientConfig": client}
    assert plan_installation([definition], []).unserved == ["shop/converter"]


def test_unknown_fields_of_a_definition_are_dropped_and_named() -> None:
    clean, given = (schemaless_definition("shop.example", "Cart", "carts", ["v1"]) for _ in range(2))
    given["spec"]["subresources"] = {"status": {}}
    given["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["descripton"] = "A cart."
    assert repair_manifests([given], "default", ()) == (
        [clean],
        ["without the unknown fields of the CRD carts.shop.example: spec.subresources, openAPIV3Schema.descripton"],
        True,
    )
    assert repair_manifests([clean], "default", ()) == ([clean], [], False)


def test_a_malformed_definition_is_left_to_the_api_server() -> None:
    (definition,) = parse_objects(OLD_DEFINITION)
    definition["spec"]["versions"] = ["v1"]
    assert repair_manifests([definition], "default", ()).documents[0]["spec"]["versions"] == ["v1"]


def test_only_variables_with_placeholders_or_missing_objects_get_invented_values() -> None:
    variables = [
        {"name": "AGENT_IMAGE", "value": "REPLACE_IMAGE"},
        {"name": "API_KEY", "valueFrom": {"secretKeyRef": {"name": "missing", "key": "a"}}},
        {"name": "PRESENT", "valueFrom": {"secretKeyRef": {"name": "present", "key": "a"}}},
        {"name": "OPTIONAL", "valueFrom": {"configMapKeyRef": {"name": "missing", "key": "a", "optional": True}}},
    ]
    documents = [*operator_deployment("shop"), {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "present"}}]
    documents[2]["spec"]["template"]["spec"]["containers"][0]["env"] = variables
    repaired, repairs, is_refused = repair_manifests(documents, "default", ["operator"])
    assert repaired[2]["spec"]["template"]["spec"]["containers"][0]["env"] == [
        {"name": "AGENT_IMAGE", "value": "example.com/sample:1"},
        {"name": "API_KEY", "value": "invented"},
        *variables[2:],
    ]
    assert repairs == ["with invented values for the variables AGENT_IMAGE, API_KEY"]
    assert not is_refused
    assert not repair_manifests(documents, "default", []).repairs


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("KeyError: 'DOMAIN'", {"DOMAIN": "sample.invalid"}),
        ('{"error":"OPERATOR_NAMESPACE must be set"}', {"OPERATOR_NAMESPACE": "shop"}),
        ("required key IMAGE_PULL_TIMEOUT missing value", {"IMAGE_PULL_TIMEOUT": "10"}),
        ("KUBERNETES_SERVICE_HOST is not set", {}),
        ("using LOG_LEVEL info", {}),
    ],
)
def test_the_last_lines_of_a_program_tell_which_variables_it_needs(line: str, expected: dict[str, str]) -> None:
    assert {each: invented_value(each, "shop") for each in unset_variables(line)} == expected


@pytest.mark.parametrize(
    ("families", "is_repaired"),
    [
        ({"ipFamilies": ["IPv6"], "ipFamilyPolicy": "SingleStack"}, True),
        ({"ipFamilyPolicy": "RequireDualStack"}, True),
        ({"ipFamilyPolicy": "PreferDualStack"}, False),
    ],
)
def test_a_service_that_requires_ipv6_gets_the_family_of_the_cluster(
    families: dict[str, object], is_repaired: bool
) -> None:
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "agent"}, "spec": families}
    (repaired,), repairs, is_refused = repair_manifests([service], "default", [])
    assert (repaired["spec"], len(repairs), is_refused) == ({} if is_repaired else families, is_repaired, False)
