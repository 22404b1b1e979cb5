"""`kubectl describe node` counts for each pod what the scheduler reserves."""

import pytest

from tests.kubectl.describers.pages import METADATA
from tests.kubectl.server import run


def requesting(cpu, **more):
    return {"resources": {"requests": {"cpu": cpu}}, **more}


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"initContainers": [requesting("300m")]}, "300m (30%) 0 (0%)"),
        ({"initContainers": [requesting("300m", restartPolicy="Always")]}, "400m (40%) 0 (0%)"),
        (requesting("500m"), "500m (50%) 0 (0%)"),
        ({"overhead": {"cpu": "50m"}}, "150m (15%) 0 (0%)"),
        ({"overhead": {"cpu": "50m"}, "resources": {"limits": {"cpu": "200m"}}}, "150m (15%) 250m (25%)"),
    ],
)
def test_allocated_resources_include_sidecars_the_pod_level_and_overhead(server, capsys, spec, expected):
    server.objects["/api/v1/nodes/a"] = {"metadata": METADATA, "spec": {}, "status": {"allocatable": {"cpu": "1"}}}
    server.objects["/api/v1/pods/a"] = {"metadata": METADATA, "spec": {"containers": [requesting("100m")], **spec}}
    assert run(server, "describe", "node", "a", "--show-events=false") == 0
    assert f"cpu {expected}" in " ".join(capsys.readouterr().out.split())
