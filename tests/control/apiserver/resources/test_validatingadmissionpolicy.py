"""ValidatingAdmissionPolicies: validations, their messages, and audit annotations."""

import pytest

from tests.control.apiserver.resources.kinds import policy, validation_errors


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            policy(
                validations=[
                    {"expression": "true", "message": " ", "messageExpression": "1", "reason": "Odd"},
                    {"expression": " "},
                ]
            ),
            [
                'spec.validations[0].messageExpression: Invalid value: "1": must evaluate to string but got int',
                'spec.validations[0].message: Invalid value: " ": must be non-empty if specified',
                'spec.validations[0].reason: Unsupported value: "Odd": supported values: "Forbidden", '
                '"Invalid", "RequestEntityTooLarge"',
                "spec.validations[1].expression: Required value: expression is not specified",
            ],
        ),
        (
            policy(
                validations=[
                    {"expression": "true", "messageExpression": 'string(authorizer.path("/").check("get").allowed())'}
                ]
            ),
            [
                "spec.validations[0].messageExpression: Invalid value: "
                '"string(authorizer.path(\\"/\\").check(\\"get\\").allowed())": compilation failed: ERROR: '
                "<input>:1:8: undeclared reference to 'authorizer' (in container '')\n | "
                'string(authorizer.path("/").check("get").allowed())\n | .......^'
            ],
        ),
        (
            policy(validations=[], auditAnnotations=[{"key": "a b", "valueExpression": "1"}, {"key": "a b"}]),
            [
                'spec.auditAnnotations[0].key: Invalid value: "x/a b": name part must consist of '
                "alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric "
                "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
                "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')",
                'spec.auditAnnotations[0].valueExpression: Invalid value: "1": must evaluate to one of '
                "[string null_type] but got int",
                'spec.auditAnnotations[1].key: Invalid value: "x/a b": name part must consist of '
                "alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric "
                "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
                "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')",
                "spec.auditAnnotations[1].valueExpression: Required value: valueExpression is not specified",
                'spec.auditAnnotations[1].key: Duplicate value: "a b"',
            ],
        ),
        (
            policy(validations=[]),
            [
                "spec.validations: Required value: validations or auditAnnotations must contain at least one item",
                "spec.auditAnnotations: Required value: validations or auditAnnotations must contain at least one item",
            ],
        ),
    ],
)
def test_validations_and_match_constraints_are_validated(document, expected):
    assert validation_errors("ValidatingAdmissionPolicy", document) == expected
