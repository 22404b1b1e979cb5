"""Java's client fabric8, which Spark and most Java operators use, works with our kubeconfig and in a pod."""

import json
import os
import shutil
from pathlib import Path

import pytest

from tests.e2e.harness import Cluster, run
from tests.helpers.waiting import wait_until

_CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
_JARS = _CACHE / "minik8s/fabric8"  # scripts/setup --long fills it.
_EXPECTED = {"watched {a=b}", "logged started", "executed hello 3"}
"""Lines of the output. On a busy machine, the client prints warnings between them."""

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("kubectl_or_skip"),
    pytest.mark.skipif(
        not shutil.which("javac") or not _JARS.exists(), reason="needs Java and fabric8: scripts/setup --long"
    ),
]


def test_fabric8_works_with_the_kubeconfig_and_in_a_pod(directory: Path) -> None:
    source = Path(__file__).with_name("KubernetesClientCheck.java")
    classes = directory / "classes"
    run(["javac", "-proc:none", "-cp", f"{_JARS}/*", "-d", str(classes), str(source)])
    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{_JARS}/*:{classes}", source.stem, "target"]
    cluster = Cluster(directory)
    try:
        cluster.up(
            "--stores", "1", "--apiservers", "1", "--nodes", "1", *(f"--mount={path}:ro" for path in (_JARS, classes))
        )
        cluster.kubectl("run", "target", "--image=any", "--", "sh", "-c", "echo started; exec sleep 1000")
        cluster.kubectl("create", "rolebinding", "java", "--clusterrole=edit", "--serviceaccount=default:default")
        wait_until(lambda: cluster.kubectl("logs", "target", check=False) == "started\n", "the first line of the pod")

        variables = json.loads(cluster.minik8s("env", "--json").stdout)
        for_grpc = [variables[f"{server}_{part}"] for server in ("MINIK8S", "ETCDCTL") for part in ("CERT", "KEY")]
        environment = cluster.environment | {"KUBECONFIG": str(cluster.kubeconfig)}
        output = run([*java, *for_grpc], environment=environment, timeout_s=300).stdout
        assert _EXPECTED.issubset(output.splitlines()), output

        paths = {"jars": str(_JARS), "classes": str(classes)}
        mounts = [{"name": name, "mountPath": path} for name, path in paths.items()]
        spec = {
            "containers": [{"name": "java", "image": "any", "command": java, "volumeMounts": mounts}],
            "volumes": [{"name": name, "hostPath": {"path": path}} for name, path in paths.items()],
        }
        cluster.kubectl("run", "java", "--image=any", "--restart=Never", f"--overrides={json.dumps({'spec': spec})}")
        wait_until(lambda: cluster.get("pod", "java")["status"]["phase"] in ("Succeeded", "Failed"), "the pod's end")
        output = cluster.kubectl("logs", "java")
        assert _EXPECTED.issubset(output.splitlines()), output
    finally:
        cluster.down("--delete")
