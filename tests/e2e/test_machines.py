"""A cluster over two machines, network namespaces with a router between: joined, used, and left without a trace."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.harness import MINIK8S, run
from tests.e2e.machines import FAULT, Machine, connected
from tests.helpers.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("kubectl_or_skip"),
    pytest.mark.skipif(bool(FAULT), reason=FAULT),
]

FIRST, SECOND = "192.0.2.1", "192.0.2.65"
SERVE = "mkdir /www; echo $NAME >/www/index.html; exec httpd -f -h /www"


@pytest.fixture
def machines(directory: Path) -> Iterator[list[Machine]]:
    with connected(directory, "a", "b", is_routed=True) as made:
        yield made


def page(machine: Machine, url: str, *options: str) -> str:
    """What a machine gets from a URL; "" if nothing."""
    return machine.run("curl", "-fsm2", "--noproxy", "*", *options, url, check=False).strip()


def check_node_ports(first: Machine, second: Machine) -> None:
    """Each machine reaches the pods of both at the address of the other one."""
    for pod in ("node-0", "second"):
        exposing = ("expose", "pod", pod, f"--name={pod}-outside", "--port=80", "--type=NodePort")
        port = first.kubectl(*exposing, "-o", "jsonpath={.spec.ports[0].nodePort}").strip()
        for client, url in ((second, f"{FIRST}:{port}"), (first, f"{SECOND}:{port}")):
            wait_until(lambda client=client, url=url, pod=pod: page(client, url) == pod, f"{pod} to answer at {url}")


def check_policy_for_the_ingress_controller(first: Machine, directory: Path) -> None:
    """A selector admits the controller to the pods of both machines, and no other program of its machine."""
    peer = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress-nginx"}}}
    policy = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "from-ingress"}}
    (directory / "policy.json").write_text(json.dumps(policy | {"spec": {"ingress": [{"from": [peer]}]}}))
    first.kubectl("create", "-f", str(directory / "policy.json"))
    first.kubectl("create", "ingress", "web", "--rule=node-0/*=node-0:80", "--rule=second/*=second:80")
    address = ("get", "ingress", "web", "-o", "jsonpath={.status.loadBalancer.ingress[*].ip}")
    url = wait_until(lambda: first.kubectl(*address).strip(), "the address of the Ingress")
    for pod in ("node-0", "second"):
        ip = first.kubectl("get", "pod", pod, "-o", "jsonpath={.status.podIP}").strip()
        wait_until(lambda ip=ip: not page(first, ip), f"the policy to close {pod}")
        wait_until(lambda pod=pod: page(first, url, "-H", f"Host: {pod}") == pod, f"the Ingress to reach {pod}")


def test_second_machine_joins_the_cluster_runs_pods_and_leaves_cleanly(
    machines: list[Machine], directory: Path
) -> None:
    first, second = machines
    first.minik8s(
        "up", "--kubeconfig", str(first.kubeconfig), "--engine", "oci", "--advertise-address", FIRST,
        "--stores", "1", "--apiservers", "1", "--nodes", "1",
    )  # fmt: skip
    _, command, *invitation = first.minik8s("token create", "--print-join-command").split()
    assert command == "join"
    print(second.minik8s(command, *invitation, "--node-name", "second"))
    print(second.minik8s("status"))
    zones = first.kubectl("get", "nodes", "-o", r"jsonpath={.items[*].metadata.labels.topology\.kubernetes\.io/zone}")
    assert zones.split() == ["local-a", "second"]

    archive = str(directory / "web.tar")
    run([MINIK8S, "image", "build", "web:1", "busybox", "curl", "--output", archive])
    for machine in machines:
        where = ["--name", machine.name, "--data-dir", str(machine.data_directory)]
        run([MINIK8S, "image", "load", archive, *where])
    for node in ("node-0", "second"):
        spec = json.dumps({"spec": {"nodeName": node}})
        first.kubectl(
            "run", node, "--image=web:1", f"--env=NAME={node}", f"--overrides={spec}", "--", "sh", "-c", SERVE
        )
        first.kubectl("expose", "pod", node, "--port=80")
    first.kubectl("wait", "pod", "--all", "--for=condition=Ready", "--timeout=60s")
    for client, server in (("node-0", "second"), ("second", "node-0")):
        fetch = ("exec", client, "--", "curl", "-sm2", server)
        wait_until(
            lambda fetch=fetch, server=server: server in first.kubectl(*fetch, check=False), f"{client} to reach it"
        )

    check_node_ports(first, second)
    check_policy_for_the_ingress_controller(first, directory)
    wait_until(lambda: page(second, "127.0.0.1:10253/readyz") == "ok", "the health check of the routes")

    first.kubectl("drain", "second", "--force", "--grace-period=1")
    assert "node second of" in second.minik8s("down", "--delete")
    first.kubectl("delete", "node", "second")
    left = (("ip", "route", "show", "table", "all"), ("ip", "rule"), ("ip", "link"), ("nft", "list", "ruleset"))
    assert not re.search(r"\b10\.|m8s-tunnel", "".join(second.run(*what) for what in left))
    wait_until(lambda: SECOND not in first.run("ip", "route", "show", "table", "all"), "the way there to be forgotten")
