"""The examples of the README and of docs/controllers.md run as they are printed."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.testing import Cluster
from tests import tutorials
from tests.e2e.harness import ROOT, strays

pytestmark = pytest.mark.slow
OPERATOR_FILES = ROOT / "src/minik8s/examples/fix-an-operator"


def python_of(page: str) -> str:
    """All blocks of Python on a page, as one program."""
    return "\n".join(re.findall(r"^```python\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL))


def test_pods_of_the_readme_answer_behind_their_service(directory: Path) -> None:
    if not shutil.which("curl"):
        pytest.skip("needs curl")
    assert tutorials.steps_of(ROOT / "README.md")
    try:
        tutorials.run("minik8s up", directory, directory)
        tutorials.follow(str(ROOT / "README"), directory)
    finally:
        tutorials.run("minik8s down --delete", directory, directory)
    assert not strays(directory)


def test_test_of_the_readme_passes() -> None:
    definitions = {}
    exec(python_of("README.md"), definitions)
    with Cluster(engine="fake") as cluster, cluster.namespace() as namespace:
        definitions["test_a_deployment_starts_while_the_leader_is_dead"](cluster, namespace)


def test_controller_of_the_guide_creates_updates_and_repairs_its_page(tmp_path: Path) -> None:
    (tmp_path / "controller.py").write_text(python_of("docs/controllers.md"))
    with Cluster(engine="fake", stores=1, apiservers=1, nodes=1) as cluster:
        cluster.install_crds(OPERATOR_FILES / "crd.yaml")
        cluster.kubectl("apply", "-f", str(OPERATOR_FILES / "website.yaml"))
        environment = os.environ | {"KUBECONFIG": str(cluster.kubeconfig)}
        with subprocess.Popen([sys.executable, "controller.py"], cwd=tmp_path, env=environment) as controller:
            try:
                cluster.wait("configmap/home", r"jsonpath={.data.index\.html}=Welcome")
                cluster.kubectl("patch", "website/home", "--type=merge", "-p", '{"spec": {"text": "Bye"}}')
                cluster.wait("configmap/home", r"jsonpath={.data.index\.html}=Bye")
                cluster.kubectl("delete", "configmap/home", "--wait=false")
                cluster.wait("configmap/home", r"jsonpath={.data.index\.html}=Bye")
                cluster.kubectl("delete", "website/home")
                cluster.wait("configmap/home", "delete")
            finally:
                controller.kill()
