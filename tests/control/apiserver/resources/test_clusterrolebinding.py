"""ClusterRoleBindings: the role and the subjects they name."""

from tests.control.apiserver.resources.kinds import NAME, validation_errors


def test_validation_errors_match_upstream():
    assert validation_errors(
        "ClusterRoleBinding",
        {"metadata": NAME, "roleRef": {"kind": "Role", "name": "a/b"}, "subjects": [{"kind": "ServiceAccount"}]},
    ) == [
        'roleRef.kind: Unsupported value: "Role": supported values: "ClusterRole"',
        "roleRef.name: Invalid value: \"a/b\": may not contain '/'",
        "subjects[0].name: Required value",
        "subjects[0].namespace: Required value",
    ]
