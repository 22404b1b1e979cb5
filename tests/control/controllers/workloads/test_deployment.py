"""What a Deployment decides beyond the arithmetic: revisions, conditions, history, pauses."""

import msgspec
import pytest

from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.control.controllers.workloads import deployment_revisions
from tests.control.controllers.deployments import condition, decide, numbered
from tests.control.controllers.factories import deployment


def test_first_reconcile_creates_the_replicaset():
    actions = decide(deployment(), [])
    meta = actions.create["metadata"]
    letters = meta["labels"]["pod-template-hash"]
    assert meta["name"] == f"web-{letters}" and len(letters) == 10
    assert actions.create["spec"]["replicas"] == 3
    assert actions.create["spec"]["selector"]["matchLabels"] == {"app": "web", "pod-template-hash": letters}
    assert meta["annotations"][deployment_revisions.REVISION] == "1" and actions.revision == 1
    assert condition(actions, "Progressing")["reason"] == "NewReplicaSetCreated"
    assert condition(actions, "Available")["reason"] == "MinimumReplicasUnavailable"


def test_recreate_waits_for_the_last_old_pod():
    asked = deployment(image="v2", strategy={"type": "Recreate"})
    old = [numbered("a", 3, 1)]
    assert decide(asked, old, old_pods_exist=True).scale == {"a": 0}
    emptied = [numbered("a", 0, 1)]
    assert decide(asked, emptied, old_pods_exist=True).create is None
    assert decide(asked, emptied).create["spec"]["replicas"] == 3


def test_a_paused_deployment_is_resized_but_not_rolled_out():
    actions = decide(deployment(5, image="v2", paused=True), [numbered("a", 3, 1)])
    assert actions.create is None and actions.scale == {"a": 5}
    assert condition(actions, "Progressing")["reason"] == "DeploymentPaused"


def test_second_reconcile_changes_nothing():
    first = decide(deployment(), [numbered("new", 3, 1)])
    status = msgspec.to_builtins(first.status.status)
    second = decide(deployment(status=status), [numbered("new", 3, 1)])
    assert second.status.status == first.status.status


@pytest.mark.parametrize("name", ["a" * 253, "a" * 241 + ".b"], ids=["long", "cut after a dot"])
def test_the_name_of_a_replicaset_is_valid_for_a_long_name_of_its_deployment(name):
    long = deployment()
    long.metadata.name = name
    assert not dns_subdomain_errors(decide(long, []).create["metadata"]["name"])


def test_a_paused_deployment_passes_its_change_cause_to_its_replicaset():
    paused = deployment(paused=True)
    paused.metadata.annotations = {"kubernetes.io/change-cause": "canary"}
    assert decide(paused, [numbered("new", 3, 1)]).annotate["new"]["kubernetes.io/change-cause"] == "canary"


def test_the_annotation_max_replicas_includes_the_surge_without_any_replicas():
    empty = deployment(0, strategy={"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 2}})
    assert decide(empty, []).create["metadata"]["annotations"][deployment_revisions.MAX_REPLICAS] == "2"
