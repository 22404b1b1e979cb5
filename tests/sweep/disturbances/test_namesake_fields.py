"""Which numbers, switches and constants count as lost, and for which objects a field is meant."""

from typing import Any

import pytest

from minik8s.sweep.disturbances.components import objects_of_component
from minik8s.sweep.disturbances.namesake_fields import lost_namesakes
from minik8s.sweep.disturbances.schema_changes import apply_changes, change_path
from minik8s.sweep.observation.comparable_objects import Document

SERVICE = {"kind": "Service", "metadata": {"name": "web"}, "spec": {"type": "ClusterIP", "ports": [{"port": 80}]}}


def workload(name: str = "web", replicas: int = 1, **container: Any) -> Document:
    template = {"spec": {"containers": [{"name": "main", **container}]}}
    return {"kind": "Deployment", "metadata": {"name": name}, "spec": {"replicas": replicas, "template": template}}


def schema_of(value: Any, description: str) -> Document:
    if isinstance(value, dict):
        return {"properties": {name: schema_of(part, description) for name, part in value.items()}}
    return {"description": description}


def lost(change: str, *objects: Document, stored: str = "", description: str = "") -> list[str]:
    sample = {"kind": "Website", "metadata": {"name": "web"}, "spec": {}}
    resource = apply_changes(sample, filter(None, (change, stored)))
    found = [*lost_namesakes([change], resource, schema_of(resource, description), objects)]
    assert all(whole == ".".join(change_path(change)) for _, whole, _ in found)
    return [f"{path} {text}" for path, _, text in found]


@pytest.mark.parametrize(
    ("change", "objects", "sentence"),
    [
        ("spec.replicas=2", [workload()], "spec.replicas is 2, but does not reach Deployment web"),
        (
            "spec.proxySpec.replicas=2",
            [workload(replicas=2), workload("web-proxy")],
            "spec.proxySpec.replicas is 2, but does not reach Deployment web-proxy",
        ),
        (
            'spec.probes.livenessProbe+={"timeoutSeconds":7,"failureThreshold":7}',
            [workload(livenessProbe={"failureThreshold": 7}, readinessProbe={"timeoutSeconds": 7})],
            "spec.probes.livenessProbe.timeoutSeconds is 7, but does not reach Deployment web",
        ),
        (
            'spec.image="a/web:2"',
            [workload(image="a/web:1")],
            'spec.image is "a/web:2", but does not reach Deployment web',
        ),
        ("spec.service.port=31000", [SERVICE], "spec.service.port is 31000, but does not reach Service web"),
        ('spec.serviceType="NodePort"', [SERVICE], 'spec.serviceType is "NodePort", but does not reach Service web'),
    ],
)
def test_a_lost_value_is_named(change: str, objects: list[Document], sentence: str) -> None:
    assert lost(change, *objects) == [sentence]


@pytest.mark.parametrize(
    ("change", "objects"),
    [
        ("spec.replicas=2", [workload(replicas=2)]),
        ("spec.replicas=2", [workload("web-0"), workload("web-1")]),
        ("spec.replicas=2", [workload(), {"kind": "HorizontalPodAutoscaler", "metadata": {"name": "web"}}]),
        ("spec.replicas=2", [workload(env=[{"name": "INDEX_REPLICAS", "value": "2"}])]),
        (
            "spec.replicas=2",
            [workload(), {"kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"a": "replicas=2"}}],
        ),
        ("spec.replicas=2", [workload(replicas=3)]),
        ("spec.livenessProbe.periodSeconds=2", [workload()]),
        ("spec.backup.replicas=2", [workload()]),
        ("spec.statefulSet.replicas=2", [workload()]),
        ("spec.hostNetwork=false", [workload()]),
        ("spec.client.timeoutSeconds=7", [workload("web-client")]),
        ("spec.database.port=31000", [workload("web-database")]),
        ('spec.type="primary"', [SERVICE]),
        ("spec.sessionAffinity=true", [SERVICE | {"spec": {"sessionAffinity": "ClientIP"}}]),
        ('spec.image="a/web:2"', [workload(image="mirror.example.com/web:2")]),
        ('spec.backup.image="a/backup:2"', [workload(image="a/web:1")]),
        ('spec.service.type="NodePort"', [SERVICE | {"spec": {"clusterIP": "None"}}]),
    ],
)
def test_a_value_may_arrive_in_another_form_or_mean_something_else(change: str, objects: list[Document]) -> None:
    assert not lost(change, *objects)


@pytest.mark.parametrize("stored", ["spec.replicas=1", 'spec.mode="standalone"', "spec.proxy.replicas=1"])
def test_the_stored_resource_may_override_a_field(stored: str) -> None:
    assert not lost("spec.replicas=2", workload(), stored=stored)


def test_another_field_may_replace_the_tag_of_an_image_but_not_its_name() -> None:
    assert not lost('spec.image="a/web:2"', workload(image="a/web:1"), stored='spec.version="1"')
    assert lost('spec.image="a/other:2"', workload(image="a/web:1"), stored='spec.version="1"')


def test_a_field_need_not_arrive_if_it_is_switched_off_or_described_as_conditional() -> None:
    assert not lost("spec.proxy.replicas=2", workload("web-proxy"), stored="spec.proxy.enabled=false")
    assert not lost("spec.replicas=2", workload(), description="Only used in a cluster.")


def test_an_item_of_a_list_is_a_component_with_its_own_name() -> None:
    resource = {"kind": "Website", "metadata": {"name": "web"}, "spec": {"roles": [{"name": "leader"}]}}
    objects = [workload("web-leader"), workload("web-worker")]
    assert objects_of_component(("spec", "roles", "0", "replicas"), resource, objects) == objects[:1]


@pytest.mark.parametrize(("description", "count"), [("The ports.", 1), ("Overrides the port with the same name.", 0)])
def test_a_list_of_ports_may_only_be_for_known_names(description: str, count: int) -> None:
    change = 'spec.service.ports+=[{"name":"a","port":31000}]'
    resource = apply_changes({"kind": "Website", "metadata": {"name": "web"}}, [change])
    ports = {"description": description, "items": {"properties": {"port": {"type": "integer"}}}}
    schema = {"properties": {"spec": {"properties": {"service": {"properties": {"ports": ports}}}}}}
    assert len([*lost_namesakes([change], resource, schema, [SERVICE])]) == count


def test_a_resource_may_have_its_fields_outside_of_a_spec() -> None:
    assert not lost('type="primary"', SERVICE)
