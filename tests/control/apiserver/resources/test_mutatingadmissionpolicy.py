"""MutatingAdmissionPolicies: mutations, each of one type."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, RULE, validation_errors


def mutating(*mutations, rule=None, **spec):
    constraints = {"resourceRules": [RULE | (rule or {})]}
    return {
        "metadata": NAME,
        "spec": {"matchConstraints": constraints, "reinvocationPolicy": "Never", "mutations": list(mutations)} | spec,
    }


REMOVAL = "[JSONPatch{op: 'remove', path: '/a'}]"


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (mutating({"patchType": "JSONPatch", "jsonPatch": {"expression": REMOVAL}}), []),
        (
            mutating(rule={"operations": ["DELETE"]}),
            [
                'spec.matchConstraints.resourceRules.operations: Unsupported value: "DELETE": '
                'supported values: "*", "CONNECT", "CREATE", "UPDATE"',
                "spec.mutations: Required value: mutations must contain at least one item",
            ],
        ),
        (
            mutating(
                {"patchType": "JSONPatch", "applyConfiguration": {"expression": "Object{}"}}, {}, {"patchType": "Odd"}
            ),
            [
                "spec.mutations[0].jsonPatch: Required value: must be specified when patchType is JSONPatch",
                'spec.mutations[0].applyConfiguration: Invalid value: "{applyConfiguration}": must not '
                "be specified when patchType is JSONPatch",
                "spec.mutations[1].patchType: Required value",
                'spec.mutations[2].patchType: Unsupported value: "Odd": supported values: '
                '"ApplyConfiguration", "JSONPatch"',
            ],
        ),
        (
            mutating({"patchType": "ApplyConfiguration", "applyConfiguration": {}}, reinvocationPolicy="Often"),
            [
                "spec.mutations[0].applyConfiguration.expression: Required value",
                'spec.reinvocationPolicy: Unsupported value: "Often": supported values: "IfNeeded", "Never"',
            ],
        ),
    ],
)
def test_mutating_policy_fields_are_validated(document, expected):
    assert validation_errors("MutatingAdmissionPolicy", document) == expected
