"""FlowSchemas: subjects, and requests that can be told apart."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, status_update_faults, validation_errors
from tests.control.apiserver.seeds import SEEDS


def flow(rule=None, **spec):
    return {
        "metadata": NAME,
        "spec": {"priorityLevelConfiguration": {"name": "a"}, "rules": [rule] if rule else []} | spec,
    }


USER = {"kind": "User", "user": {"name": "u"}}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (flow({"subjects": [USER], "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["/a/*", "/"]}]}), []),
        (
            flow(matchingPrecedence=1, distinguisherMethod={"type": "Odd"}, priorityLevelConfiguration={}),
            [
                "spec.matchingPrecedence: Invalid value: 1: only the schema named 'exempt' may have "
                "matchingPrecedence 1",
                'spec.distinguisherMethod.type: Unsupported value: "Odd": supported values: "ByNamespace", "ByUser"',
                "spec.priorityLevelConfiguration.name: Required value: must reference a priority level",
            ],
        ),
        (
            flow(
                {
                    "subjects": [
                        USER | {"group": {"name": "g"}},
                        {"kind": "ServiceAccount", "serviceAccount": {"name": "*"}},
                        {"kind": "Group"},
                        {},
                    ]
                }
            ),
            [
                "spec.rules[0].subjects[0].group: Forbidden: group is forbidden when subject kind is not 'Group'",
                "spec.rules[0].subjects[1].serviceAccount.namespace: Required value: must specify "
                "namespace for service account",
                "spec.rules[0].subjects[2].group: Required value: group is required when subject kind is 'Group'",
                'spec.rules[0].subjects[3].kind: Unsupported value: "": supported values: "Group", '
                '"ServiceAccount", "User"',
                "spec.rules[0]: Required value: at least one of resourceRules and nonResourceRules has to be non-empty",
            ],
        ),
        (
            flow(
                {
                    "subjects": [USER],
                    "resourceRules": [{"verbs": ["*", "get"], "apiGroups": ["*", "a"], "namespaces": ["A"]}],
                }
            ),
            [
                'spec.rules[0].resourceRules[0].verbs: Invalid value: ["*","get"]: if \'*\' is present, '
                "must not specify other verbs",
                'spec.rules[0].resourceRules[0].apiGroups: Invalid value: ["*","a"]: if \'*\' is '
                "present, must not specify other api groups",
                "spec.rules[0].resourceRules[0].resources: Required value: resource rules must supply "
                "at least one resource",
                'spec.rules[0].resourceRules[0].namespaces[0]: Invalid value: "A": each member of this '
                "list must be '*' or a DNS-1123 label; a lowercase RFC 1123 label must consist of "
                "lower case alphanumeric characters or '-', and must start and end with an "
                "alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is "
                "'[a-z0-9]([-a-z0-9]*[a-z0-9])?')",
            ],
        ),
        (
            flow(
                {
                    "subjects": [USER],
                    "nonResourceRules": [{"verbs": ["look"], "nonResourceURLs": ["a", "/a b", "/a//b", "/*/a"]}],
                }
            ),
            [
                'spec.rules[0].nonResourceRules[0].verbs: Unsupported value: ["look"]: supported '
                'values: "create", "delete", "deletecollection", "get", "list", "patch", "proxy", '
                '"update", "watch"',
                'spec.rules[0].nonResourceRules[0].nonResourceURLs[0]: Invalid value: "a": must start with slash',
                'spec.rules[0].nonResourceRules[0].nonResourceURLs[1]: Invalid value: "/a b": must not '
                "contain white-space",
                'spec.rules[0].nonResourceRules[0].nonResourceURLs[2]: Invalid value: "/a//b": must '
                "not contain double slash",
                'spec.rules[0].nonResourceRules[0].nonResourceURLs[3]: Invalid value: "/*/a": wildcard '
                "can only do suffix matching",
            ],
        ),
    ],
)
def test_flow_control_fields_are_validated(document, expected):
    assert validation_errors("FlowSchema", document) == expected


def test_status_validation_errors_match_upstream():
    assert status_update_faults(
        "FlowSchema", SEEDS["FlowSchema"], {"conditions": [{"type": "a"}, {"type": "a"}, {}]}, {}
    ) == ['status.conditions[1].type: Duplicate value: "a"', "status.conditions[2].type: Required value"]
