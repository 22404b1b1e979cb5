"""Who people and pods are to a cluster of real processes: kubectl's commands for it, and a pod that calls the API."""

import base64
import json
import stat
import sys

import pytest

from tests.e2e.harness import ROOT, Cluster, below
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.long

ASKING = """
apiVersion: v1
kind: Pod
metadata: {name: asking}
spec:
  restartPolicy: Never
  serviceAccountName: robot
  containers:
    - name: main
      image: any
      command:
        - sh
        - -c
        - |
          dir=/var/run/secrets/kubernetes.io/serviceaccount
          api=https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT
          ask() { curl -sS --cacert "$dir/ca.crt" -H "Authorization: Bearer $(cat "$dir/token")" "$@"; }
          whoami=$api/apis/authentication.k8s.io/v1/selfsubjectreviews
          ask -H 'Content-Type: application/json' -d '{}' "$whoami?pretty=0"
          echo
          pods=$api/api/v1/namespaces/$(cat "$dir/namespace")/pods
          until ask "$pods?pretty=0" | grep items; do sleep 0.1; done  # Each API server hears of its right by itself.
          ask "$api/api/v1/secrets?pretty=0"
"""


def claims(token: str) -> dict:
    part = token.split(".")[1]
    return json.loads(base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)))


def test_a_pod_calls_the_api_as_its_service_account(cluster: Cluster, namespace: str):
    cluster.kubectl("create", "serviceaccount", "robot", "-n", namespace)
    cluster.kubectl("create", "role", "reader", "--verb=list", "--resource=pods", "-n", namespace)
    cluster.kubectl(
        "create", "rolebinding", "r", "--role=reader", f"--serviceaccount={namespace}:robot", "-n", namespace
    )
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=ASKING)
    cluster.kubectl("wait", "pod/asking", "--for=jsonpath={.status.phase}=Succeeded", "-n", namespace, "--timeout=100s")
    review, pods, refusal = map(
        json.loads, filter(None, cluster.kubectl("logs", "asking", "-n", namespace).splitlines())
    )
    user = review["status"]["userInfo"]
    assert user["username"] == f"system:serviceaccount:{namespace}:robot"
    assert user["extra"]["authentication.kubernetes.io/pod-name"] == ["asking"]
    assert [pod["metadata"]["name"] for pod in pods["items"]] == ["asking"]
    assert refusal["code"] == 403


def test_operator_in_a_pod_finds_the_api_with_in_cluster_config(cluster: Cluster, namespace: str):
    manifest = (ROOT / "docs/examples/operator.yaml").read_text()
    # Ours is the interpreter that has kopf.
    for place, here in (("[python3, ", f"[{sys.executable}, "), ("namespace: default", f"namespace: {namespace}")):
        assert place in manifest
        manifest = manifest.replace(place, here)
    cluster.kubectl("apply", "-n", namespace, "-f", "-", stdin=manifest)
    cluster.kubectl("create", "configmap", "world", "--from-literal=greet=please", "-n", namespace)

    def greeting() -> str:
        return cluster.get("configmap", "world", "-n", namespace)["data"].get("greeting", "")

    try:
        wait_until(greeting, "the operator's greeting", within_s=60)
    finally:
        print(cluster.kubectl("logs", "deployment/greeter", "-n", namespace, check=False))
        cluster.kubectl("delete", "clusterrole/greeter", "clusterrolebinding/greeter")
    assert greeting() == "Hello from 1 pod(s)"


def test_kubectl_whoami_create_token_and_impersonation_work(cluster: Cluster, namespace: str):
    assert "kubernetes-admin" in cluster.kubectl("auth", "whoami")
    as_other = cluster.kubectl("auth", "whoami", "--as=bob", "--as-group=devs", "--as-uid=7", "-o", "json")
    assert json.loads(as_other)["status"]["userInfo"] == {
        "username": "bob",
        "uid": "7",
        "groups": ["devs", "system:authenticated"],
    }
    refused = cluster.kubectl("get", "pods", "--as=bob", check=False)
    assert 'User "bob" cannot list resource "pods"' in refused
    token = cluster.kubectl("create", "token", "default", "-n", namespace, "--duration=20m", "--audience=vault").strip()
    made = claims(token)
    assert (made["aud"], made["exp"] - made["iat"]) == (["vault"], 1200)
    assert "Unauthorized" in as_bearer(cluster, token, "auth", "whoami")  # It is for others.
    token = cluster.kubectl("create", "token", "default", "-n", namespace).strip()
    assert f"system:serviceaccount:{namespace}:default" in as_bearer(cluster, token, "auth", "whoami")


def test_tokens_and_keys_are_not_exposed_to_other_users(cluster: Cluster, namespace: str):
    """Neither in logs, at whatever level components log by default, nor in files that others may read."""
    token = cluster.kubectl("create", "token", "default", "-n", namespace).strip()
    as_bearer(cluster, token, "get", "pods")
    as_bearer(cluster, token + "x", "get", "pods")
    signature = token.split(".")[2]
    assert signature not in cluster.logs()
    for log in (cluster.directory / "logs").iterdir():
        assert "eyJ" not in log.read_text(), log
    keys = [path for path in below(cluster.directory) if path.suffix == ".key"]
    assert any(key.name == "sa.key" for key in keys)
    assert [key for key in keys if stat.S_IMODE(key.stat().st_mode) != 0o600] == []


def as_bearer(cluster: Cluster, token: str, *args: str) -> str:
    """kubectl with this token and no certificate."""
    config = json.loads(cluster.kubectl("config", "view", "--raw", "-o", "json"))
    config["users"] = [{"name": "u", "user": {"token": token}}]
    for context in config["contexts"]:
        context["context"]["user"] = "u"
    file = cluster.data_directory / "bearer.kubeconfig"
    file.write_text(json.dumps(config))
    return cluster.kubectl("--kubeconfig", str(file), *args, check=False)
