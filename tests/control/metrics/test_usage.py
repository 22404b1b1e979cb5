"""From two looks at kubelets to what is used, and how it is shown."""

import msgspec
import pytest

from minik8s.client.unstructured import PartialObject
from minik8s.control.metrics import metrics_objects
from minik8s.control.metrics.kubelet_metrics import KubeletScrapeResult, MetricPoint
from minik8s.control.metrics.usage import MeasuredUsage, ResourceUsageStore


def scrape(at_s: float, **containers: tuple[float, float]) -> KubeletScrapeResult:
    """Of a pod `web`: container → (processor seconds, start)."""
    points = {
        ("d", "web", name): MetricPoint(at_s, cpu_s, 100, start_s) for name, (cpu_s, start_s) in containers.items()
    }
    return KubeletScrapeResult(MetricPoint(at_s, at_s, 1000), points)


@pytest.mark.parametrize(
    ("looks", "cores"),
    [
        ([scrape(10, c=(1, 0))], None),
        ([scrape(10, c=(1, 0)), scrape(20, c=(6, 0))], {"c": 0.5}),
        # The newest two count; the same numbers again are no news.
        ([scrape(10, c=(1, 0)), scrape(20, c=(6, 0)), scrape(30, c=(7, 0))], {"c": 0.1}),
        ([scrape(10, c=(1, 0)), scrape(20, c=(6, 0)), scrape(20, c=(6, 0))], {"c": 0.5}),
        # Started again since, or counting from less than before: not the same processes.
        ([scrape(10, c=(9, 0)), scrape(20, c=(10, 15))], None),
        ([scrape(10, c=(9, 0)), scrape(20, c=(1, 0))], None),
        # The clock was set back, to a time before the container's start.
        ([scrape(910, c=(1, 900)), scrape(10, c=(2, 900))], None),
        ([scrape(910, c=(1, 900)), scrape(10, c=(2, 900)), scrape(20, c=(7, 900))], {"c": 0.5}),
        # A pod is known when all of its containers are.
        ([scrape(10, c=(1, 0)), scrape(20, c=(2, 0), d=(1, 12))], None),
        # A kubelet that was silent must be seen twice again.
        ([scrape(10, c=(1, 0)), scrape(20, c=(6, 0)), KubeletScrapeResult(None), scrape(40, c=(7, 0))], None),
    ],
)
def test_pod_usage_is_the_difference_of_two_scrapes(looks, cores):
    usages = ResourceUsageStore()
    for look in looks:
        usages.store_scrape("n1", look)
    found = usages.pod_usages().get(("d", "web"))
    assert (found and {name: usage.cores for name, usage in found.items()}) == cores


def test_usage_of_a_deleted_node_is_dropped():
    usages = ResourceUsageStore()
    usages.store_scrape("n1", scrape(10))
    usages.store_scrape("n1", scrape(20))
    assert usages.node_usage("n1") == MeasuredUsage(20, 10, 1.0, 1000)
    usages.retain_nodes({"n2"})
    assert usages.node_usage("n1") is None


def test_pod_metrics_object_and_table_match_upstream_metrics_server():
    pod = msgspec.convert({"metadata": {"name": "web", "namespace": "d", "labels": {"app": "web"}}}, PartialObject)
    containers = {
        "b": MeasuredUsage(1_700_000_000, 15.04, 0.25, 1 << 20),
        "a": MeasuredUsage(1_700_000_003, 60, 0.0000005, 1000),
    }
    found = metrics_objects.pod_metrics(pod, containers, 1_700_000_010)
    assert found == {
        "kind": "PodMetrics",
        "apiVersion": "metrics.k8s.io/v1beta1",
        "metadata": {
            "name": "web",
            "namespace": "d",
            "labels": {"app": "web"},
            "creationTimestamp": "2023-11-14T22:13:30Z",
        },
        "timestamp": "2023-11-14T22:13:20Z",
        "window": "15.04s",
        "containers": [
            {"name": "a", "usage": {"cpu": "500n", "memory": "1k"}},
            {"name": "b", "usage": {"cpu": "250m", "memory": "1Mi"}},
        ],
    }
    table = metrics_objects.metrics_table([found])
    assert [column["name"] for column in table["columnDefinitions"]] == ["Name", "cpu", "memory", "Window"]
    assert table["rows"][0]["cells"] == ["web", "250000500n", "1049576", "15.04s"]
