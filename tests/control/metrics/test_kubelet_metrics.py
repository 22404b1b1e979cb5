"""The metrics of a kubelet are read."""

import pytest

from minik8s.control.metrics.kubelet_metrics import MetricPoint, parse

TEXT = """\
# TYPE container_cpu_usage_seconds_total counter
container_cpu_usage_seconds_total{container="c",namespace="d",pod="web"} 4.5 1700000000250
container_cpu_usage_seconds_total{container="old",namespace="d",pod="web"} 1 1700000000250
# TYPE container_memory_working_set_bytes gauge
container_memory_working_set_bytes{container="c",namespace="d",pod="web"} 1.048576e+06 1700000000250
# TYPE container_start_time_seconds gauge
container_start_time_seconds{container="c",namespace="d",pod="web"} 1.69e+09
# TYPE node_cpu_usage_seconds_total counter
node_cpu_usage_seconds_total 100
# TYPE node_memory_working_set_bytes gauge
node_memory_working_set_bytes 2e+09
"""


def test_node_and_container_usage_is_parsed_from_kubelet_resource_metrics():
    found = parse(TEXT, now_s=5.0)
    assert found.node == MetricPoint(5.0, 100.0, 2_000_000_000)
    assert found.containers == {("d", "web", "c"): MetricPoint(1_700_000_000.25, 4.5, 1 << 20, 1_690_000_000.0)}
    with pytest.raises(ValueError, match=r"."):
        parse("<html>not found</html>", now_s=5.0)


def test_parser_accepts_escaped_label_values_and_extra_spaces():
    escaped = TEXT.replace('pod="web"', 'pod="w\\"b"')
    assert {key[1] for key in parse(escaped, now_s=5.0).containers} == {'w"b'}
    spaced = TEXT.replace("} ", "}  ")
    assert parse(spaced, now_s=5.0) == parse(TEXT, now_s=5.0)
