"""On a machine without user namespaces, a test fails at once if it waits for a pod that is refused, and only then."""

import json
import subprocess
import sys
from collections.abc import Sequence

import pytest

from minik8s.api.refused_containers import REFUSAL
from minik8s.testing.refused_pods import run_unless_refused
from tests.helpers.factories import pod_document

# The limit is that of the new user namespace, so it holds for these processes alone.
FORBIDDING = 'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"'
TEST = """
import json
import pytest
from minik8s.testing import Cluster

with Cluster(stores=1, apiservers=1, nodes=1, extra_config={"runtime.allow-unconfined-pods": "true"}) as cluster:
    container = {"name": "c", "image": "any", "command": ["sleep", "1000"]}
    container["volumeMounts"] = [{"name": "v", "mountPath": "/data"}]
    spec = {"containers": [container], "volumes": [{"name": "v", "emptyDir": {}}]}
    cluster.kubectl("run", "volume", "--image=any", "--overrides", json.dumps({"spec": spec}))
    with pytest.raises(AssertionError, match='cannot mount the volume at "/data"'):
        cluster.wait("pod/volume", "Ready", timeout="1h")

    cluster.kubectl("create", "deployment", "web", "--image=localhost:1/web")
    cluster.kubectl("run", "plain", "--image=any", "--", "sleep", "1000")
    cluster.wait("pod/plain", "Ready", timeout="1h")
    cluster.wait("deployment/web", "Progressing", timeout="1h")

    refusal = 'cannot start: this node has no user namespaces, so it cannot run the image "localhost:1/web". To allow'
    with pytest.raises(AssertionError, match=refusal):
        cluster.wait("deployment/web", "Available", timeout="1h")
    with pytest.raises(AssertionError, match=refusal):
        cluster.kubectl("rollout", "status", "deployment/web")
"""


@pytest.mark.long
def test_refused_pod_fails_a_test_only_if_the_test_waits_for_it() -> None:
    command = ["unshare", "--user", "--map-root-user", "sh", "-c", FORBIDDING, "sh", sys.executable, "-c", TEST]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    assert 'only pods of the image "any" run' in result.stderr


@pytest.mark.parametrize("field", ["initContainerStatuses", "containerStatuses"])
def test_wait_ends_at_a_refused_container_or_init_container(field: str) -> None:
    pod = pod_document("web") | {"status": {field: [{"state": {"waiting": {"message": REFUSAL}}}]}}
    waits = [subprocess.CompletedProcess([], 1, "", error) for error in ("timed out", "no further wait is expected")]

    def kubectl(args: Sequence[str]) -> subprocess.CompletedProcess[str]:
        return subprocess.CompletedProcess(args, 0, json.dumps(pod), "") if args[0] == "get" else waits.pop(0)

    with pytest.raises(AssertionError, match=f"pod web cannot start: {REFUSAL}"):
        run_unless_refused(kubectl, ["wait", "pod/web", "--for=condition=Ready", "--timeout=1h"])
