"""Test clusters can open ports of the machine."""

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster.directory.record_files import ClusterError
from minik8s.testing import Cluster
from tests.helpers.ports import free_port

_TEST = """
import json, socket

def test_api_server_connects(minik8s):
    service = {"namespace": "default", "name": "mine", "port": PORT}
    spec = {"group": "example.com", "version": "v1", "service": service}
    spec |= {"groupPriorityMinimum": 1, "versionPriority": 1}
    api = {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1.example.com"}}
    with socket.create_server(("127.0.0.1", PORT)) as server:
        minik8s.kubectl("create", "service", "externalname", "mine", "--external-name=host.minik8s.internal")
        minik8s.kubectl("create", "-f", "-", stdin=json.dumps(api | {"spec": spec}))
        server.settimeout(60)
        server.accept()[0].close()
"""


@pytest.mark.long
def test_pytest_option_opens_a_port(tmp_path: Path) -> None:
    port = free_port()
    (tmp_path / "test_mine.py").write_text(_TEST.replace("PORT", str(port)))
    settings = ["engine=fake", "stores=1", "apiservers=1", "nodes=1", f"open_ports={port}"]
    command = [sys.executable, "-m", "pytest", *(f"-ominik8s_{setting}" for setting in settings)]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize(
    ("ports", "message"),
    [("9443", "must be a list"), (9443, "must be a list"), ([0], "'0' is not a TCP port"), (["1,2"], "'1,2' is not")],
)
def test_wrong_ports_are_refused_before_the_start(ports: Any, message: str) -> None:
    with pytest.raises(ClusterError, match=message):
        Cluster(open_ports=ports)
