"""No object is called healthy beside a current warning."""

from datetime import datetime

import pytest

from minik8s.why.cluster_objects import cluster_objects_from_documents
from minik8s.why.diagnosis_dispatch import diagnose
from tests.why.cluster_states import ask, event, node, pod, service


@pytest.mark.parametrize(("port", "is_served"), [(80, False), (8080, True)])
def test_port_that_the_proxy_cannot_serve_is_named_until_it_is_changed(port: int, is_served: bool) -> None:
    web = service(ports=f"port: {port}")
    diagnosis = ask([*web, pod(), node(), event(web[0], "FailedToServe", "10.0.0.7:80/TCP: it needs root")])
    assert diagnosis.is_healthy == is_served
    assert ("80/TCP: it needs root" in diagnosis.cause) != is_served


@pytest.mark.parametrize(("ready_at", "now", "is_healthy"), [(0, 3, False), (2, 3, True), (0, 7, True)])
def test_warning_counts_until_it_is_old_or_the_object_changes(ready_at: int, now: int, is_healthy: bool) -> None:
    web = pod()
    web["status"]["conditions"][0]["lastTransitionTime"] = f"2030-01-01T00:0{ready_at}:00Z"
    objects = cluster_objects_from_documents([web, node(), event(web, "DNSConfigForming", "") | {"type": "Warning"}])
    diagnosis = diagnose("pods", web, objects, now_s=datetime.fromisoformat(f"2030-01-01T00:0{now}:00Z").timestamp())
    assert diagnosis.is_healthy == is_healthy
    assert ("DNSConfigForming" in diagnosis.cause) != is_healthy
