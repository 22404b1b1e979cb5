"""Images that are loaded into the nodes, and that the kubelet still pulls."""

import pytest

from tests.tools.why.cluster_states import Document, ask, command_of, node, pod, secret, workload

FAILED = {"state": {"waiting": {"reason": "ErrImagePull", "message": "no route to the registry"}}}


def own_node(*images: str) -> Document:
    machine = node()
    machine["status"] |= {"nodeInfo": {"containerRuntimeVersion": "minik8s://1+images"}, "images": [{"names": images}]}
    return machine


@pytest.mark.parametrize("listed", [(), ("docker.io/library/app:latest",)], ids=["not listed yet", "listed"])
@pytest.mark.parametrize("image", ["app", "app:latest", "docker.io/library/app"])
def test_policy_always_is_named_whether_or_not_the_node_lists_the_image(image: str, listed: tuple[str, ...]) -> None:
    web = pod("web-new", f"image: '{image}', imagePullPolicy: Always", state=FAILED)
    diagnosis = ask([*workload("Deployment", web), own_node(*listed)])
    assert 'imagePullPolicy","value":"IfNotPresent"' in command_of(diagnosis)

    in_rollout = ask([*workload("Deployment", web, old=[pod("web-old")]), own_node(*listed)])
    assert "IfNotPresent" in (command_of(in_rollout) if listed else in_rollout.advice)


def test_image_that_is_pulled_only_if_it_is_missing_needs_only_to_be_loaded() -> None:
    diagnosis = ask([pod("web", "imagePullPolicy: IfNotPresent", state=FAILED), own_node()])
    assert "minik8s image load web:1" in diagnosis.advice and not diagnosis.fix


@pytest.mark.parametrize(
    ("image", "listed", "is_there"),
    [
        ("app", "docker.io/library/app:latest", True),
        ("docker.io/library/app", "docker.io/library/app:latest", True),
        ("registry.test:5000/app", "registry.test:5000/app:latest", True),
        ("app:1", "docker.io/library/app:1", True),
        ("app:1", "docker.io/library/other:1", False),
    ],
)
def test_node_is_said_to_have_the_image_only_if_it_lists_it(image: str, listed: str, is_there: bool) -> None:
    machine = node()
    machine["status"]["images"] = [{"names": [listed]}]
    answer = ask([pod("web", f"image: '{image}', imagePullPolicy: Always", state=FAILED), machine])
    assert ("A node has this image" in answer.cause) == is_there
    assert "minik8s" not in answer.advice and (is_there or "Check that the image" in answer.advice)


@pytest.mark.parametrize(("policy", "names_policy"), [("Always", True), ("IfNotPresent", False)])
def test_rollout_to_an_unknown_image_can_be_undone(policy: str, names_policy: bool) -> None:
    new = pod("web-new", f"image: 'shop:9', imagePullPolicy: {policy}", state=FAILED)
    old = pod("web-old")
    *documents, old_replicaset, _ = workload("Deployment", new, old=[old])
    old_replicaset["status"] = {"readyReplicas": 1}
    for machine, is_ours in ((own_node(), True), (node(), False)):
        answer = ask([*documents, old_replicaset, old, machine])
        assert "rollout undo" in command_of(answer) and ("IfNotPresent" in answer.advice) == (names_policy and is_ours)


@pytest.mark.parametrize(
    ("message", "spec", "is_named"),
    [("access denied", "", True), ("no route", "", False), ("access denied", "imagePullSecrets: [{name: s}]", False)],
)
def test_missing_pull_secrets_are_named_only_if_the_registry_denies(message: str, spec: str, is_named: bool) -> None:
    state = {"state": {"waiting": {"reason": "ErrImagePull", "message": message}}}
    login = secret("s", "kubernetes.io/dockerconfigjson", **{".dockerconfigjson": '{"auths": {"docker.io": {}}}'})
    answer = ask([pod(spec=spec, state=state), *[login] * bool(spec)])
    assert ("has no imagePullSecrets" in answer.cause) == is_named


@pytest.mark.parametrize("policy", ["Always", "IfNotPresent"])
@pytest.mark.parametrize("is_rollout", [False, True])
def test_registry_with_an_unknown_ca_needs_that_certificate(policy: str, is_rollout: bool) -> None:
    message = "tls: failed to verify certificate: x509: certificate signed by unknown authority"
    state = {"state": {"waiting": {"reason": "ErrImagePull", "message": message}}}
    web = pod("web-new", f"image: 'registry.test:5000/web:1', imagePullPolicy: {policy}", state=state)
    documents = workload("Deployment", web, old=[pod("web-old")] * is_rollout)

    answer = ask([*documents, own_node()])
    assert "~/.config/minik8s/certs.d/registry.test:5000/ca.crt" in answer.advice and not answer.fix
    assert "minik8s" not in ask([*documents, node()]).advice


@pytest.mark.parametrize("policy", ["Always", "IfNotPresent"])
@pytest.mark.parametrize(
    ("message", "spec", "advice"),
    [
        ("no basic auth credentials", "", "create secret docker-registry NAME --docker-server=registry.test:5000 "),
        ("401 Unauthorized", "imagePullSecrets: [{name: s}]", "the user and password in imagePullSecrets"),
        ("no route", "", "nodes can reach"),
    ],
)
def test_advice_is_about_the_login_if_the_registry_denies(policy: str, message: str, spec: str, advice: str) -> None:
    state = {"state": {"waiting": {"reason": "ErrImagePull", "message": message}}}
    auths = '{"auths": {"registry.test:5000": {}}}'
    login = secret("s", "kubernetes.io/dockerconfigjson", **{".dockerconfigjson": auths})
    web = pod("web", f"image: 'registry.test:5000/web:1', imagePullPolicy: {policy}", spec=spec, state=state)
    answer = ask([web, own_node(), *[login] * bool(spec)])
    assert advice in answer.advice
    assert ("nodes can reach" in answer.advice) == (message == "no route")


@pytest.mark.parametrize(
    ("reason", "message", "policy", "expected"),
    [
        ("ErrImageNeverPull", 'Container image "model:1" is not present', "Never", "image load model:1"),
        ("ErrImagePull", 'failed to pull "docker.io/library/model:1": no', "IfNotPresent", "image load model:1"),
        ("ImagePullBackOff", 'Back-off pulling image "model:1"', "Always", "/volumes/0/image/pullPolicy"),
        ("ImagePullBackOff", 'Back-off pulling image "web:1"', "Always", "image load web:1"),
        ("ImageVolumeMountFailed", 'the image "model:1" has no path "bin"', "Never", 'has no path "bin"'),
    ],
    ids=["never pulled", "not pulled", "always pulled", "the container's own", "wrong subPath"],
)
def test_image_of_a_volume_is_told_from_that_of_the_container(
    reason: str, message: str, policy: str, expected: str
) -> None:
    volumes = f"volumes: [{{name: v, image: {{reference: 'model:1', pullPolicy: {policy}}}}}]"
    state = {"state": {"waiting": {"reason": reason, "message": message}}}
    web = pod("web-new", "volumeMounts: [{name: v, mountPath: /v}]", volumes, state=state)
    answer = ask([*workload("Deployment", web), own_node()])
    text = f"{answer.cause} {answer.advice} {answer.fix and command_of(answer)}"
    assert answer.is_problem and expected in text
    assert ("web:1" in text) == ("web:1" in message)


def test_command_corrects_the_reference_of_the_volume_that_the_container_mounts() -> None:
    volumes = "volumes: [{name: other, image: {reference: 'Model:1'}}, {name: v, image: {reference: 'Model:1'}}]"
    state = {"state": {"waiting": {"reason": "InvalidImageName", "message": 'image "Model:1" is invalid'}}}
    web = pod("web-new", "volumeMounts: [{name: v, mountPath: /v}]", volumes, state=state)
    assert "/volumes/1/image/reference" in command_of(ask([*workload("Deployment", web), own_node()]))
