"""What a new cluster of `kind` gets instead of, and beside, the usual objects."""

from types import SimpleNamespace

import pytest

from minik8s.api.ingress_controller import FALLBACK_ANNOTATION
from minik8s.cluster.addons.default_objects import ensure_default_classes, ensure_mapped_ports_rbac
from minik8s.cluster.directory.record import KindNodeRecord, PublishedPort
from tests.cluster.factories import recorded


def empty_api(created: list) -> SimpleNamespace:
    return SimpleNamespace(get=lambda path: {"items": []}, create=lambda path, document: created.append(document))


@pytest.mark.parametrize(
    ("kind_nodes", "annotation"),
    [([], "ingressclass.kubernetes.io/is-default-class"), ([KindNodeRecord(name="ci-worker")], FALLBACK_ANNOTATION)],
)
def test_ingress_class_of_kind_is_only_a_fallback(kind_nodes, annotation):
    created = []
    assert ensure_default_classes(empty_api(created), recorded(kind_nodes=kind_nodes), lambda: "no disks")
    assert created[-1]["metadata"] == {"name": "minik8s", "annotations": {annotation: "true"}}


@pytest.mark.parametrize(("targets", "count"), [([], 0), ([9000], 0), ([9000, 80], 2)])
def test_proxy_may_watch_pods_only_if_a_mapped_port_can_be_that_of_the_ingress(targets, count):
    created = []
    ports = [PublishedPort("127.0.0.1", 8000 + target, target, node="node-0") for target in targets]
    assert ensure_mapped_ports_rbac(empty_api(created), recorded(published_ports=ports))
    assert len(created) == count
