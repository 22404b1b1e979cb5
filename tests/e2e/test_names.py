"""Names of Services: asked by stock tools, from outside and from within pods."""

import json
import shutil
import subprocess
import time

import pytest

from tests.e2e.harness import Cluster
from tests.helpers.namespaces import needs_user_namespaces
from tests.helpers.programs import needs_curl
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.slow

SERVER = """
import http.server
http.server.HTTPServer(("", 8080), http.server.SimpleHTTPRequestHandler).serve_forever()
"""
CLIENT = """
import subprocess, time, urllib.request
while subprocess.run(["curl", "-sfo/dev/null", "http://web:8080"]).returncode:
    time.sleep(0.2)
urllib.request.urlopen("http://web.NAMESPACE.svc.cluster.local:8080").close()
print(subprocess.check_output(["getent", "hosts", "web.NAMESPACE"], text=True).split()[0])
"""


def dig(cluster: Cluster, *args: str) -> list[str]:
    port = json.loads((cluster.directory / "cluster.json").read_text())["ports"]["dns"]
    line = ["dig", "@127.0.0.1", "-p", str(port), "+short", *args]
    return subprocess.run(line, capture_output=True, text=True, timeout=60).stdout.splitlines()


@pytest.mark.skipif(shutil.which("dig") is None, reason="needs dig (Debian: bind9-dnsutils)")
def test_dig_resolves_services(cluster: Cluster) -> None:
    address = cluster.get("service", "kube-dns", "-n", "kube-system")["spec"]["clusterIP"]
    name = "kube-dns.kube-system.svc.cluster.local."
    wait_until(lambda: dig(cluster, name) == [address], "the cluster's DNS server")
    assert dig(cluster, "+tcp", "-x", address) == [name]
    assert dig(cluster, "SRV", f"_dns._udp.{name}") == [f"0 100 53 {name}"]
    assert dig(cluster, "TXT", "dns-version.cluster.local") == ['"1.1.0"']
    assert dig(cluster, "gone.default.svc.cluster.local") == []


@needs_user_namespaces
@needs_curl
def test_pod_reaches_another_pod_by_service_dns_name(cluster: Cluster) -> None:
    namespace = f"n{time.monotonic_ns() % 10**9}"
    cluster.kubectl("create", "namespace", namespace)
    client = CLIENT.replace("NAMESPACE", namespace)
    run = ["run", "-n", namespace, "--image=any", "--restart=Never"]
    cluster.kubectl(*run, "web", "--port=8080", "--expose", "--", "python3", "-c", SERVER)
    cluster.kubectl(*run, "client", "--", "python3", "-c", client)
    address = cluster.get("service", "web", "-n", namespace)["spec"]["clusterIP"]
    wait_until(lambda: cluster.get("pod", "client", "-n", namespace)["status"]["phase"] == "Succeeded", "an answer")
    said = cluster.kubectl("logs", "client", "-n", namespace).strip()
    cluster.kubectl("delete", "namespace", namespace, "--wait=false")
    assert said == address
