"""What is said of definitions that cannot be."""

import copy

import pytest

from minik8s.control.apiserver.resources.customresourcedefinition import CUSTOMRESOURCEDEFINITIONS
from tests.control.apiserver.extensions.samples import definition, version


def refusals(document):
    document = copy.deepcopy(document)
    CUSTOMRESOURCEDEFINITIONS.prepare_create(document)
    CUSTOMRESOURCEDEFINITIONS.default(document)
    return [f"{cause.field}: {cause.message}" for cause in CUSTOMRESOURCEDEFINITIONS.validate_create(document)]


def named(**names):
    made = definition()
    made["spec"]["names"] |= names
    return made


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (definition(), []),
        (
            definition() | {"metadata": {"name": "x"}},
            ['metadata.name: Invalid value: "x": must be spec.names.plural+"."+spec.group'],
        ),
        (
            definition(scope="Town"),
            ['spec.scope: Unsupported value: "Town": supported values: "Cluster", "Namespaced"'],
        ),
        (
            definition(version(), version()),
            [
                "spec.versions: Invalid value: ",
                "must contain unique version names",
                "must have exactly one version marked",
            ],
        ),
        (definition(version(storage=False)), ["must have exactly one version marked as storage version"]),
        (
            definition(version() | {"schema": None}),
            ["spec.versions[0].schema.openAPIV3Schema: Required value"],
        ),
        (named(kind="Gadget", listKind="Gadget"), ["kind and listKind may not be the same"]),
        (named(shortNames=["A"]), ["spec.names.shortNames[0]: Invalid value"]),
        (
            definition(preserveUnknownFields=True),
            ["spec.preserveUnknownFields: Invalid value: true: cannot set to true, set x-kubernetes-preserve"],
        ),
        (
            definition(conversion={"strategy": "Webhook"}),
            ["spec.conversion.webhookClientConfig: Required value: required when strategy is set to Webhook"],
        ),
        (
            definition(version(additionalPrinterColumns=[{"name": "A", "type": "text", "jsonPath": "spec"}])),
            [
                "must be one of boolean,date,integer,number,string",
                "spec.additionalPrinterColumns[0].JSONPath: Invalid value",
            ],
        ),
        (
            definition(version(subresources={"scale": {"specReplicasPath": ".count", "statusReplicasPath": ""}})),
            ["should be a json path under .spec", "statusReplicasPath: Required value"],
        ),
        (definition(version(deprecationWarning="old")), ["can only be set for deprecated versions"]),
        (
            definition(version(selectableFields=[{"jsonPath": ".spec.labels"}, {"jsonPath": ".spec.none"}])),
            ["must point to a field of type string, boolean or integer", "does not refer to a valid field"],
        ),
    ],
)
def test_crd_schema_is_validated(document, expected):
    found = refusals(document)
    for text in expected:
        assert any(text in error for error in found), (text, found)
    assert bool(found) == bool(expected), found
