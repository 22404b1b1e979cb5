"""Variables of containers, and where they are from."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, container, pod, validation_errors

VOLUMES = [{"name": "v", "emptyDir": {}}, {"name": "p", "persistentVolumeClaim": {"claimName": "p"}}]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        (
            {"env": [{"name": "A", "valueFrom": {"fileKeyRef": {"key": "a=b", "volumeName": "V", "path": "../a"}}}]},
            [
                'env[0].valueFrom.fileKeyRef.key: Invalid value: "a=b": a valid environment variable '
                "name must consist only of printable ASCII characters other than '='",
                'env[0].valueFrom.fileKeyRef.volumeName: Invalid value: "V": a lowercase RFC 1123 '
                "label must consist of lower case alphanumeric characters or '-', and must start and "
                "end with an alphanumeric character",
                "env[0].valueFrom.fileKeyRef.path: Invalid value: \"../a\": must not contain '..'",
                'env[0].valueFrom.fileKeyRef.volumeName: Not found: "V"',
            ],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"fileKeyRef": {"key": "a", "volumeName": "w", "path": "a"}}}]},
            ['env[0].valueFrom.fileKeyRef.volumeName: Not found: "w"'],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"fileKeyRef": {"key": "a", "volumeName": "p", "path": "a"}}}]},
            ['env[0].valueFrom.fileKeyRef.volumeName: Invalid value: "p": referenced volume must be of type emptyDir'],
        ),
        ({"env": [{"name": "A", "valueFrom": {"fileKeyRef": {"key": "a", "volumeName": "v", "path": "a"}}}]}, []),
        (
            {"env": [{"name": "A", "valueFrom": {"fileKeyRef": {}}}]},
            [
                "env[0].valueFrom.fileKeyRef.key: Required value",
                "env[0].valueFrom.fileKeyRef.volumeName: Required value",
                "env[0].valueFrom.fileKeyRef.path: Required value",
                'env[0].valueFrom.fileKeyRef.volumeName: Not found: ""',
            ],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['a b']"}}}]},
            [
                'env[0].valueFrom.fieldRef: Invalid value: "a b": name part must consist of '
                "alphanumeric characters, '-', '_' or '.', and must start and end with an "
                "alphanumeric character"
            ],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name['a']"}}}]},
            [
                "env[0].valueFrom.fieldRef.fieldPath: Invalid value: \"metadata.name['a']\": error "
                "converting fieldPath: field label does not support subscript: metadata.name['a']"
            ],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels"}}}]},
            ['env[0].valueFrom.fieldRef.fieldPath: Unsupported value: "metadata.labels"'],
        ),
        ({"env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "spec.host"}}}]}, []),
        (
            {"env": [{"name": "A", "valueFrom": {"fieldRef": {"fieldPath": "spec.containers"}}}]},
            [
                'env[0].valueFrom.fieldRef.fieldPath: Invalid value: "spec.containers": error '
                "converting fieldPath: field label not supported: spec.containers"
            ],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"fieldRef": {"apiVersion": "v2", "fieldPath": "metadata.name"}}}]},
            [
                'env[0].valueFrom.fieldRef.fieldPath: Invalid value: "metadata.name": error '
                "converting fieldPath: unsupported pod version: v2"
            ],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu", "divisor": "2"}}}]},
            [
                'env[0].valueFrom.resourceFieldRef.divisor: Invalid value: "limits.cpu": only '
                "divisor's values 1m and 1 are supported with the cpu resource"
            ],
        ),
        (
            {
                "env": [
                    {"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "requests.memory", "divisor": "1m"}}}
                ]
            },
            [
                'env[0].valueFrom.resourceFieldRef.divisor: Invalid value: "requests.memory": only '
                "divisor's values 1, 1k, 1M, 1G, 1T, 1P, 1E, 1Ki, 1Mi, 1Gi, 1Ti, 1Pi, 1Ei are "
                "supported with the memory resource"
            ],
        ),
        (
            {
                "env": [
                    {
                        "name": "A",
                        "valueFrom": {"resourceFieldRef": {"resource": "limits.hugepages-2Mi", "divisor": "3"}},
                    }
                ]
            },
            [
                'env[0].valueFrom.resourceFieldRef.divisor: Invalid value: "limits.hugepages-2Mi": '
                "only divisor's values 1, 1k, 1M, 1G, 1T, 1P, 1E, 1Ki, 1Mi, 1Gi, 1Ti, 1Pi, 1Ei are "
                "supported with the hugepages resource"
            ],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "limits.gpu"}}}]},
            ['env[0].valueFrom.resourceFieldRef.resource: Unsupported value: "limits.gpu"'],
        ),
        (
            {"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "", "key": "a/b"}}}]},
            [
                'env[0].valueFrom.secretKeyRef.name: Invalid value: "": a lowercase RFC 1123 '
                "subdomain must consist of lower case alphanumeric characters, '-' or '.', and must "
                "start and end with an alphanumeric character",
                'env[0].valueFrom.secretKeyRef.key: Invalid value: "a/b": a valid config key must '
                "consist of alphanumeric characters, '-', '_' or '.'",
            ],
        ),
        (
            {"envFrom": [{"configMapRef": {"name": "a"}, "secretRef": {"name": "B"}}, {"prefix": "a="}]},
            [
                'envFrom[0].secretRef.name: Invalid value: "B": a lowercase RFC 1123 subdomain must '
                "consist of lower case alphanumeric characters, '-' or '.', and must start and end "
                "with an alphanumeric character",
                'envFrom: Invalid value: "": may not have more than one field specified at a time',
                'envFrom[1].prefix: Invalid value: "a=": a valid environment variable name must '
                "consist only of printable ASCII characters other than '='",
                'envFrom: Invalid value: "": must specify one of: `configMapRef` or `secretRef`',
            ],
        ),
    ],
)
def test_invalid_environment_variables_are_reported(fields, expected):
    found = validation_errors("Pod", pod(container(**fields), volumes=VOLUMES))
    assert briefly(found, "spec.containers[0].") == expected
