"""Ingresses, as docs/ingress.md has them typed."""

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.e2e.harness import ROOT, Cluster, find_kubectl

pytestmark = pytest.mark.slow

# A reader looks before going on; a script has to wait.
WAIT = "until kubectl get ingress {} -o yaml | grep -q ' ip: '; do sleep 0.1; done"


def typed() -> list[str]:
    """The commands of the page, and after each new Ingress a wait for its address."""
    page = (ROOT / "docs/ingress.md").read_text().partition("\n## Gateways\n")[0]
    blocks = re.findall(r"```\n(.*?)```", page, re.S)
    lines = []
    for line in "".join(blocks).splitlines():
        lines.append(line)
        if found := re.match(r"kubectl create ingress (\S+)", line):
            lines.append(WAIT.format(found[1]))
    return lines


@pytest.mark.skipif(not shutil.which("curl") or not shutil.which("openssl"), reason="needs curl and openssl")
def test_ingress_commands_from_the_docs_reach_the_backend_pods(cluster: Cluster, tmp_path: Path) -> None:
    kubectl = find_kubectl() or pytest.skip("needs kubectl")
    (tmp_path / "kubectl").symlink_to(kubectl)
    cluster.kubectl("create", "namespace", "pages")
    config = tmp_path / "config"
    shutil.copy(cluster.kubeconfig, config)
    environment = cluster.environment | {"KUBECONFIG": str(config), "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    manifest = shlex.quote(str(ROOT / "scripts/demo.d/web.yaml"))
    web = f"kubectl apply -f {manifest} && kubectl rollout status deployment/web"
    script = ["set -e", "kubectl config set-context --current --namespace=pages", web, *typed()]
    done = subprocess.run(
        ["bash", "-c", "\n".join(script)], env=environment, cwd=tmp_path, capture_output=True, text=True, timeout=120
    )
    cluster.kubectl("delete", "namespace", "pages", "--wait=false")
    assert done.returncode == 0, done.stdout + done.stderr
    assert len(re.findall(r"^web-\S+ v1$", done.stdout, re.M)) == 2, done.stdout
