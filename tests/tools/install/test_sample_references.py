"""How the references of a sample are pointed at the applied resources, or at invented objects."""

from typing import Any

import pytest

from minik8s.tools.install.sample_references import (
    has_name_within_value,
    invented_inputs,
    labels_named_by,
    missing_storage_classes,
    node_labels_of_pods,
    selected_node_labels,
    tied_to,
    with_reference_renamed,
    with_references_moved,
)
from tests.tools.install.manifests import resource

MAIN = resource("RedisCluster", "main", namespace="shop")


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"clusterName": "a", "name": "b"}, {"clusterName": "main", "name": "b"}),
        ({"redisRef": {"name": "a", "namespace": "b"}}, {"redisRef": {"name": "main", "namespace": "shop"}}),
        ({"sourceRedisCluster": "a"}, {"sourceRedisCluster": "main"}),
        ({"to": [{"kind": "RedisCluster", "name": "a"}]}, {"to": [{"kind": "RedisCluster", "name": "main"}]}),
        ({"clusterRef": {"kind": "Other", "name": "a"}}, None),
        ({"secretName": "a", "clusterDomain": "local", "redis": "redis://a"}, None),
    ],
)
def test_a_field_that_is_named_after_an_applied_kind_refers_to_its_resource(spec: Any, expected: Any) -> None:
    added = resource("Backup", "daily", expected or spec, namespace="shop")
    assert tied_to([resource("Backup", "daily", spec, namespace="other")], [MAIN]) == ([MAIN], [added])


def test_labels_and_selectors_of_a_sample_are_matched_to_the_applied_resource() -> None:
    labels = {"db.example/cluster": "demo", "app.kubernetes.io/instance": "demo"}
    user = resource("User", "a", {"instanceSelector": {"matchLabels": {"tier": "gold"}}}, labels=labels)
    (main,), (added,) = tied_to([user], [MAIN])
    assert main["metadata"]["labels"] == {"tier": "gold"}
    assert added["metadata"]["labels"] == labels | {"db.example/cluster": "main"}


def test_sample_with_an_applied_kind_adds_only_its_other_resource_under_a_new_name() -> None:
    sample = [resource("RedisCluster", "demo"), resource("RedisBackup", "main", {"from": {"name": "demo"}})]
    added = resource("RedisBackup", "added-backup", {"from": {"name": "main"}}, namespace="shop")
    assert tied_to(sample, [MAIN])[1] == [added]


def test_renamed_resources_of_one_kind_get_different_names() -> None:
    _, added = tied_to([resource("User", "main-reader"), resource("User", "main-writer")], [MAIN])
    assert [each["metadata"]["name"] for each in added] == ["added-user", "added-user1"]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"clusterName": "db", "image": "db:1", "dbName": "mydb"}, False),
        ({"host": "db-primary.shop"}, True),
        ({"clusters": ["db"]}, True),
    ],
)
def test_a_name_within_a_value_prevents_renaming_unless_it_is_there_by_chance(spec: Any, expected: bool) -> None:
    assert has_name_within_value(resource("Backup", "daily", spec), "db") is expected


def test_references_follow_a_resource_into_another_namespace() -> None:
    spec = {"cluster": {"name": "main", "namespace": "default"}, "class": "default", "logNamespace": "logs"}
    moved = with_references_moved(resource("Backup", "a", spec), "default", "second")
    assert moved["spec"] == spec | {"cluster": {"name": "main", "namespace": "second"}}


def test_only_whole_values_follow_a_renamed_resource() -> None:
    backup = resource("Backup", "a", {"from": [{"name": "main"}], "path": "/main"}, labels={"of": "main"})
    expected = resource("Backup", "a", {"from": [{"name": "new"}], "path": "/main"}, labels={"of": "new"})
    assert with_reference_renamed(backup, "main", "new") == expected


def test_named_secrets_and_config_maps_are_invented_with_the_keys_that_the_spec_and_the_pods_name() -> None:
    spec = {"passwordSecret": {"name": "login", "key": "pin"}, "configMapName": "settings", "tlsSecretName": "there"}
    there = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "there"}}
    pod = {"spec": {"containers": [{"env": [{"valueFrom": {"configMapKeyRef": {"name": "settings", "key": "mode"}}}]}]}}
    config_map, secret = invented_inputs([there, resource("RedisCluster", "main", spec, namespace="shop")], [pod])
    assert secret["metadata"] == {"name": "login", "namespace": "shop"}
    assert [*secret["stringData"]] == ["username", "password", "pin"]
    assert (config_map["metadata"]["name"], config_map["data"]) == ("settings", {"mode": "invented-mode"})


def test_a_sample_gets_the_storage_classes_and_node_labels_that_it_names() -> None:
    claims = [{"spec": {"storageClassName": name}} for name in ("standard", "gp2", "", None)]
    (added,) = missing_storage_classes(claims, [{"metadata": {"name": "standard", "uid": "1"}, "provisioner": "local"}])
    assert (added["metadata"], added["provisioner"]) == ({"name": "gp2"}, "local")
    assert selected_node_labels([resource("Db", "a", {"leader": {"nodeSelector": {"disk": "ssd"}}})]) == {"disk": "ssd"}
    selector = {"nodeSelectors": {"matchLabels": {"disk": "ssd"}}}
    assert selected_node_labels([resource("Db", "a", selector)]) == {"disk": "ssd"}


def test_what_a_pod_needs_is_invented_if_any_field_of_the_sample_has_its_name() -> None:
    sources = [{"secretRef": {"name": "aws"}}, {"configMapRef": {"name": "env"}}, {"secretRef": {"name": "forgotten"}}]
    pod = {"spec": {"containers": [{"envFrom": sources}]}}
    invented = invented_inputs([resource("Site", "a", {"credentials": ["aws"], "settings": "env"})], [pod])
    assert [(each["kind"], each["metadata"]["name"]) for each in invented] == [("Secret", "aws"), ("ConfigMap", "env")]


def test_a_label_of_nodes_is_recognized_in_any_selector() -> None:
    selector = {"feature.node.kubernetes.io/gpu": "true", "app": "web"}
    assert [*selected_node_labels([resource("Db", "a", {"selector": selector})])] == ["feature.node.kubernetes.io/gpu"]


def test_nodes_get_only_those_labels_of_pods_that_come_from_the_sample() -> None:
    terms = [{"matchExpressions": [{"key": "pool", "operator": "In", "values": ["fast", "slow"]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    labels = node_labels_of_pods([{"nodeSelector": {"disk": "ssd", "mistake": "true"}}, {"affinity": affinity}])
    sample = resource("Db", "a", {"runOn": {"disk": "ssd"}, "placement": "pool=fast"})
    assert labels_named_by([sample], labels) == {"disk": "ssd", "pool": "fast"}
