"""What a policy is about, and the variables and parameters its expressions see."""

import pytest

from tests.control.apiserver.resources.kinds import policy, validation_errors


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (policy("object.metadata.name.size() < 9"), []),
        (
            policy("params.x == 1"),
            [
                'spec.validations[0].expression: Invalid value: "params.x == 1": compilation failed: '
                "ERROR: <input>:1:1: undeclared reference to 'params' (in container '')\n | params.x == "
                "1\n | ^"
            ],
        ),
        (policy("params.x == 1", paramKind={"apiVersion": "v1", "kind": "ConfigMap"}), []),
        (
            policy("object.x", paramKind={"apiVersion": "a/b/c", "kind": "Config Map"}),
            [
                'spec.paramKind.apiVersion: Invalid value: "a/b/c": unexpected GroupVersion string: a/b/c',
                'spec.paramKind.kind: Invalid value: "Config Map": may have mixed case, but should '
                "otherwise match: a DNS-1035 label must consist of lower case alphanumeric characters "
                "or '-', start with an alphabetic character, and end with an alphanumeric character "
                "(e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')",
                'spec.validations[0].expression: Invalid value: "object.x": must evaluate to bool but got dyn',
            ],
        ),
        (
            policy(rule={"resourceNames": ["a", "a/b", "a"]}),
            [
                "spec.matchConstraints.resourceRules[0].resourceNames[1]: Invalid value: \"a/b\": may not contain '/'",
                'spec.matchConstraints.resourceRules[0].resourceNames[2]: Duplicate value: "a"',
            ],
        ),
        (
            policy(variables=[{"name": "in", "expression": "1"}, {"name": "a", "expression": "variables.b"}]),
            [
                'spec.variables[0].name: Invalid value: "in": must be a valid CEL identifier',
                'spec.variables[1].expression: Invalid value: "variables.b": compilation failed: '
                "ERROR: <input>:1:10: undefined field 'b'\n | variables.b\n | .........^",
            ],
        ),
        (
            policy(
                "variables.a > 0",
                variables=[{"name": "a", "expression": "1"}],
                matchConditions=[{"name": "m", "expression": "variables.a > 0"}],
            ),
            [
                'spec.matchConditions[0].expression: Invalid value: "variables.a > 0": compilation '
                "failed: ERROR: <input>:1:1: undeclared reference to 'variables' (in container '')\n | "
                "variables.a > 0\n | ^"
            ],
        ),
    ],
)
def test_validations_and_match_constraints_are_validated(document, expected):
    assert validation_errors("ValidatingAdmissionPolicy", document) == expected
