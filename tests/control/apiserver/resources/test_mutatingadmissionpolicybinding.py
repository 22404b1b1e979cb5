"""MutatingAdmissionPolicyBindings: no policy changes what is deleted."""

from tests.control.apiserver.resources.kinds import NAME, RULE, validation_errors


def test_a_binding_names_its_policy_and_parameters():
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
