"""What `describe` says of containers."""

import pytest

from minik8s.kubectl.describers.containers import write_containers
from minik8s.kubectl.describers.description_writer import DescriptionWriter


@pytest.mark.parametrize(
    ("limit", "divisor", "shown"),
    [("100m", "1m", "100"), ("100m", "0", "1"), ("0", "0", "node allocatable")],
)
def test_describe_resolves_a_resource_field_ref_env_variable_with_its_divisor(limit: str, divisor: str, shown: str):
    source = {"resourceFieldRef": {"resource": "limits.cpu", "divisor": divisor}}
    container = {"name": "c", "resources": {"limits": {"cpu": limit}}, "env": [{"name": "A", "valueFrom": source}]}
    page = DescriptionWriter()
    write_containers(page, "Containers", [container], [], None)
    assert f"A:\t{shown} (limits.cpu)" in page.unaligned_text()
