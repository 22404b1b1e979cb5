"""Pods to look around from: copies of others, and pods on a node."""

import pytest

from tests.kubectl.server import Server, run

PODS = "/api/v1/namespaces/default/pods"
PROBED = {"name": "web", "image": "web:1", "args": ["serve"], "livenessProbe": {"httpGet": {"port": 80}}}


@pytest.fixture
def web(server: Server) -> Server:
    """With a pod and a node."""
    meta = {"name": "web", "namespace": "default", "labels": {"app": "web"}, "annotations": {"a": "b"}, "uid": "u"}
    spec = {"nodeName": "n", "containers": [PROBED], "ephemeralContainers": [{"name": "old"}]}
    server.objects[f"{PODS}/web"] = {"metadata": meta, "spec": spec, "status": {"phase": "Running"}}
    server.objects["/api/v1/nodes/n"] = {"kind": "Node", "metadata": {"name": "n"}}
    return server


def test_copy_to_adds_a_debug_container_and_drops_the_labels(web: Server):
    assert run(web, "debug", "web", "--copy-to=try", "--image=busybox", "-c", "look", "--", "sleep", "9") == 0
    made = web.objects[f"{PODS}/try"]
    assert made["metadata"] == {"name": "try", "namespace": "default", "annotations": {"a": "b"}}
    look = {"name": "look", "image": "busybox", "command": ["sleep", "9"], "terminationMessagePolicy": "File"}
    assert made["spec"] == {"containers": [PROBED, look]}
    assert f"{PODS}/web" in web.objects


def test_copy_to_with_replace_and_set_image_replaces_the_pod(web: Server):
    line = "debug web --copy-to=try --replace --same-node --set-image=*=web:2 --profile=general --keep-labels"
    assert run(web, *line.split()) == 0
    made = web.objects[f"{PODS}/try"]
    bare = {"name": "web", "image": "web:2", "args": ["serve"]}
    assert made["spec"] == {"nodeName": "n", "shareProcessNamespace": True, "containers": [bare]}
    assert made["metadata"]["labels"] == {"app": "web"} and f"{PODS}/web" not in web.objects


def test_copy_to_can_change_the_command_of_an_existing_container(web: Server):
    assert run(web, "debug", "web", "--copy-to=try", "-c", "web", "--", "sh") == 0
    [container] = web.objects[f"{PODS}/try"]["spec"]["containers"]
    assert (container["image"], container["command"], "args" in container) == ("web:1", ["sh"], False)


def test_debug_node_creates_a_pod_with_host_pid_and_the_host_root_mounted(
    web: Server, capsys: pytest.CaptureFixture[str]
):
    assert run(web, "debug", "node/n", "--image=busybox") == 0
    [made] = [each for each in web.objects.values() if each["metadata"]["name"].startswith("node-debugger-n-")]
    spec = made["spec"]
    assert (spec["nodeName"], spec["hostPID"], spec["volumes"][0]["hostPath"]) == ("n", True, {"path": "/"})
    name = made["metadata"]["name"]
    assert capsys.readouterr().out == f"Creating debugging pod {name} with container debugger on node n.\n"


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("web", "you must specify --image when not using --copy-to."),
        ("web --image=a --replace", "--replace may only be used with --copy-to."),
        ("web --copy-to=b", "you must specify --image, --set-image or command arguments."),
        ("web --copy-to=b -c new -- sh", "you must specify image when creating new container"),
        ("web --image=a --profile=odd", "unknown profile: odd"),
        ("configmap/a --image=a", "ConfigMap not supported by debug"),
    ],
)
def test_incompatible_flags_are_reported(web: Server, capsys: pytest.CaptureFixture[str], line: str, why: str):
    assert run(web, "debug", *line.split()) == 1
    assert capsys.readouterr().err.startswith(f"error: {why}")


@pytest.mark.parametrize("state", ["terminated", "running"])
def test_output_of_a_command_that_ends_before_the_attach_is_read_from_the_log(
    web: Server, capfd: pytest.CaptureFixture[str], state: str
):
    web.objects[f"{PODS}/web"]["status"]["ephemeralContainerStatuses"] = [{"name": "look", "state": {state: {}}}]
    web.objects[f"{PODS}/web/ephemeralcontainers"] = {"metadata": {"name": ""}}
    assert run(web, "debug", "web", "--attach", "--image=busybox", "-c", "look", "--", "ps") == 0
    printed = capfd.readouterr()
    assert printed.out == '{"said": "hello"}'
    assert ("couldn't attach to pod/web" in printed.err) == (state == "running")
