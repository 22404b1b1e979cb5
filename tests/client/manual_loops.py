"""Makes programs of the retry and watch loops that docs/grpc.md links to."""

import os
import re
import shutil
import sys
from pathlib import Path

import pytest

from minik8s.kit.crypto.identity import Identity

ROOT = Path(__file__).resolve().parents[2]
NODE_MODULES = Path(sys.prefix) / "node/node_modules"
LOOPS = {
    "python": (ROOT / "docs/examples/grpc_failover.py").read_text(),
    "javascript": (ROOT / "docs/examples/grpc_failover.mjs").read_text(),
}

needs_node = pytest.mark.skipif(
    not (shutil.which("node") and NODE_MODULES.exists()), reason="needs Node.js and scripts/requirements/package.json"
)


def write_program(directory: Path, language: str, main: str = "") -> list[str]:
    """Returns a command, to be run in `directory`. The loops are followed by `main`, or else by the page's example."""
    section = (ROOT / "docs/grpc.md").read_text().partition("\n## Failover\n")[2].partition("\n## ")[0]
    loops = LOOPS[language]
    (example,) = re.findall(rf"```{language}\n(.*?)```", section, re.DOTALL)
    if language == "python":
        return [sys.executable, "-u", "-c", loops + (main or example)]
    shutil.copy(ROOT / "proto/minik8s/api.proto", directory)
    (directory / "node_modules").symlink_to(NODE_MODULES)
    (directory / "client.mjs").write_text(loops + (main or example))
    return ["node", "client.mjs"]


def client_environment(directory: Path, servers: list[str], identity: Identity) -> dict[str, str]:
    """The variables of `minik8s env`, and none that leads to a proxy or to another cluster."""
    return {name: os.environ[name] for name in ("PATH", "PYTHONPATH") if name in os.environ} | {
        "HOME": str(directory),
        "KUBECONFIG": str(directory / "kubeconfig"),
        "MINIK8S_GRPC_ENDPOINTS": ",".join(servers),
        "MINIK8S_CACERT": str(identity.ca_file),
        "MINIK8S_CERT": str(identity.cert_file),
        "MINIK8S_KEY": str(identity.key_file),
    }
