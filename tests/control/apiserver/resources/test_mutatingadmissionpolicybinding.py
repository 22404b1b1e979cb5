"""MutatingAdmissionPolicyBindings: no policy changes what is deleted."""

from tests.control.apiserver.resources.kinds import NAME, RULE, validation_errors


def test_mutating_policy_binding_rejects_the_delete_operation():
    assert validation_errors(
        "MutatingAdmissionPolicyBinding",
        {
            "metadata": NAME,
            "spec": {"policyName": "p", "matchResources": {"resourceRules": [RULE | {"operations": ["DELETE"]}]}},
        },
    ) == [
        'spec.matchResources.resourceRules.operations: Unsupported value: "DELETE": supported '
        'values: "*", "CONNECT", "CREATE", "UPDATE"'
    ]
