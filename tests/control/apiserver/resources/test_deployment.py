"""Deployments: strategies, selectors, and a status that clients do not set."""

import pytest

from tests.control.apiserver.resources.kinds import (
    KINDS,
    created,
    deployment,
    status_update_faults,
    update_faults,
    updated,
    validation_errors,
)
from tests.control.apiserver.seeds import SEEDS, seed


@pytest.mark.parametrize(
    ("new", "old", "expected"),
    [
        ({"replicas": 3, "readyReplicas": 3, "availableReplicas": 3}, {}, []),
        (
            {"replicas": 1, "readyReplicas": 2, "availableReplicas": 3, "unavailableReplicas": -1},
            {"collisionCount": 1},
            [
                "status.unavailableReplicas: Invalid value: -1: must be greater than or equal to 0",
                "status.readyReplicas: Invalid value: 2: cannot be greater than status.replicas",
                "status.availableReplicas: Invalid value: 3: cannot be greater than status.replicas",
                "status.availableReplicas: Invalid value: 3: cannot be greater than readyReplicas",
                "status.collisionCount: Invalid value: 0: cannot be decremented",
            ],
        ),
    ],
)
def test_status_validation_errors_match_upstream(new, old, expected):
    assert status_update_faults("Deployment", SEEDS["Deployment"], new, old) == expected


def test_status_update_does_not_change_the_spec():
    made = created("Deployment", deployment(replicas=-1))
    assert KINDS["Deployment"].validate_status(made, made) == []


def test_unsupported_deployment_strategy_type_is_rejected():
    assert validation_errors("Deployment", seed("Deployment", strategy={"type": "Often"})) == [
        'spec.strategy: Unsupported value: {"type":"Often"}: supported values: "Recreate", "RollingUpdate"'
    ]


PERCENT = (
    "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%',  or '93%', regex used for "
    "validation is '[0-9]+%')"
)


def rolling(**fields):
    return {"strategy": {"rollingUpdate": fields}}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (deployment(), []),
        (
            {"metadata": {"name": "d"}},
            [
                "spec.selector: Required value",
                "spec.template.metadata.labels: Invalid value: null: `selector` does not match template `labels`",
                "spec.template.spec.containers: Required value",
            ],
        ),
        (
            deployment(selector={}),
            ["spec.selector: Invalid value: {}: empty selector is invalid for deployment"],
        ),
        (
            deployment({"app": "api"}),
            [
                'spec.template.metadata.labels: Invalid value: {"app":"api"}: `selector` does not match template '
                "`labels`"
            ],
        ),
        (deployment(replicas=-1), ["spec.replicas: Invalid value: -1: must be greater than or equal to 0"]),
        (
            deployment(
                template={
                    "metadata": {"labels": {"app": "web"}},
                    "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]},
                }
            ),
            ['spec.template.spec.restartPolicy: Unsupported value: "Never": supported values: "Always"'],
        ),
        (
            deployment(**rolling(maxSurge=0, maxUnavailable="0%")),
            ['spec.strategy.rollingUpdate.maxUnavailable: Invalid value: "0%": may not be 0 when `maxSurge` is 0'],
        ),
        (
            deployment(**rolling(maxSurge="1", maxUnavailable="101%")),
            [
                'spec.strategy.rollingUpdate.maxUnavailable: Invalid value: "101%": must not be greater than 100%',
                f'spec.strategy.rollingUpdate.maxSurge: Invalid value: "1": {PERCENT}',
            ],
        ),
        (
            deployment(strategy={"type": "Recreate", "rollingUpdate": {}}),
            ["spec.strategy.rollingUpdate: Forbidden: may not be specified when strategy `type` is 'Recreate'"],
        ),
        (deployment(strategy={"type": "Recreate"}), []),
        (
            deployment(progressDeadlineSeconds=5, minReadySeconds=5),
            ["spec.progressDeadlineSeconds: Invalid value: 5: must be greater than minReadySeconds"],
        ),
        (
            deployment(
                selector={
                    "matchExpressions": [
                        {"key": "app", "operator": "In"},
                        {"key": "-", "operator": "Exists"},
                        {"key": "app", "operator": "Exists", "values": ["a"]},
                        {"key": "app", "operator": "Is"},
                    ]
                }
            ),
            [
                "spec.selector.matchExpressions[0].values: Required value: must be specified when `operator` is 'In' "
                "or 'NotIn'",
                "spec.selector.matchExpressions[1].key: Invalid value",
                "spec.selector.matchExpressions[2].values: Forbidden: may not be specified when `operator` is "
                "'Exists' or 'DoesNotExist'",
                'spec.selector.matchExpressions[3].operator: Invalid value: "Is": not a valid selector operator',
                "spec.selector: Invalid value",
            ],
        ),
    ],
)
def test_deployment_validation_errors_match_upstream(document, expected):
    found = validation_errors("Deployment", document)
    assert len(found) == len(expected)
    assert all(error.startswith(start) for error, start in zip(found, expected, strict=True)), found


def test_deployment_and_replicaset_selectors_are_immutable():
    other = deployment({"app": "web", "v": "2"}, selector={"matchLabels": {"v": "2"}})
    assert update_faults("Deployment", other, deployment()) == [
        'spec.selector: Invalid value: {"matchLabels":{"v":"2"}}: field is immutable'
    ]
    assert update_faults("ReplicaSet", other, deployment())[0].endswith("field is immutable")


def test_an_update_of_a_deployment_keeps_its_status():
    old = created("Deployment", deployment()) | {"status": {"replicas": 3}}
    assert updated("Deployment", deployment() | {"status": {"replicas": 9}}, old)["status"] == {"replicas": 3}
