"""ValidatingAdmissionPolicyBindings: a policy, its parameters, and what follows from a refusal."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, validation_errors


def binding(**spec):
    return {"metadata": NAME, "spec": {"policyName": "p", "validationActions": ["Deny"]} | spec}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            {"metadata": NAME},
            [
                "spec.policyName: Required value",
                "spec.validationActions: Required value: at least one validation action is required",
            ],
        ),
        (
            binding(policyName="A", paramRef={}),
            [
                'spec.policyName: Invalid value: "A": a lowercase RFC 1123 subdomain must consist of '
                "lower case alphanumeric characters, '-' or '.', and must start and end with an "
                "alphanumeric character (e.g. 'example.com', regex used for validation is "
                "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')",
                "spec.paramRef: Required value: one of name or selector must be specified",
                "spec.paramRef.parameterNotFoundAction: Required value",
            ],
        ),
        (
            binding(
                paramRef={"name": "a/b", "selector": {"matchLabels": {"a b": "c"}}, "parameterNotFoundAction": "Odd"}
            ),
            [
                "spec.paramRef.name: Invalid value: \"a/b\": may not contain '/'",
                'spec.paramRef.selector.matchLabels: Invalid value: "a b": name part must consist of '
                "alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric "
                "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
                "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')",
                "spec.paramRef.name: Forbidden: name and selector are mutually exclusive",
                "spec.paramRef.selector: Forbidden: name and selector are mutually exclusive",
                'spec.paramRef.parameterNotFoundAction: Unsupported value: "Odd": supported values: "Deny", "Allow"',
            ],
        ),
        (
            binding(validationActions=["Deny", "Warn", "Warn", "Odd"]),
            [
                'spec.validationActions[2]: Duplicate value: "Warn"',
                'spec.validationActions[3]: Unsupported value: "Odd": supported values: "Audit", "Deny", "Warn"',
                'spec.validationActions: Invalid value: ["Deny","Warn","Warn","Odd"]: must not contain '
                "both Deny and Warn (repeating the same validation failure information in the API "
                "response and headers serves no purpose)",
            ],
        ),
        (
            binding(validationActions=[]),
            ["spec.validationActions: Required value: at least one validation action is required"],
        ),
    ],
)
def test_validation_errors_match_upstream(document, expected):
    assert validation_errors("ValidatingAdmissionPolicyBinding", document) == expected
