"""A cluster over two machines, network namespaces with a router between: joined, used, and left without a trace."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.harness import MINIK8S, run
from tests.e2e.machines import FAULT, Machine, connected
from tests.waiting import wait_until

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


def test_second_machine_joins_the_cluster_runs_pods_and_leaves_cleanly(
    machines: list[Machine], directory: Path
) -> None:
    first, second = machines
    first.minik8s(
        "up", "--kubeconfig", str(first.kubeconfig), "--engine", "oci", "--advertise-address", FIRST,
        "--stores", "1", "--apiservers", "1", "--nodes", "1",
    )  # fmt: skip
    _, command, *invitation = first.minik8s("token", "create", "--print-join-command").split()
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

    first.kubectl("drain", "second", "--force", "--grace-period=1")
    assert "node second of" in second.minik8s("down", "--delete")
    first.kubectl("delete", "node", "second")
    left = (("ip", "route", "show", "table", "all"), ("ip", "rule"), ("ip", "link"), ("nft", "list", "ruleset"))
    assert not re.search(r"\b10\.|m8s-tunnel", "".join(second.run(*what) for what in left))
    wait_until(lambda: SECOND not in first.run("ip", "route", "show", "table", "all"), "the way there to be forgotten")
