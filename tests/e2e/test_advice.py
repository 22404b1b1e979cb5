"""What `minik8s why` advises and `kubectl debug` offers works in README's cluster: `oci`, without root."""

import json
import re
import threading
from collections.abc import Iterator
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path
from typing import Any

import pytest

from minik8s.kubectl.debug_pods import PROFILES
from tests.e2e.learner import REQUIREMENTS, Learner, running_learner
from tests.helpers.thorough import IS_THOROUGH
from tests.helpers.waiting import wait_until
from tests.tools.why.live_run import play
from tests.tools.why.manifests import CONDITIONAL, WEB, deployment, manifest, single_pod, situation
from tests.tools.why.real_programs import IMAGE, MORE_WITH_PROGRAMS, WITH_PROGRAMS, command, once
from tests.tools.why.remedies_of_programs import OF_PROGRAMS
from tests.tools.why.tls_secret import tls_secret

pytestmark = [pytest.mark.long, *REQUIREMENTS]
OPEN_PORT = 8123  # The cluster has a network of its own.
HEADERS = r"(?m)^HTTP/\S+ 200"


@pytest.fixture(scope="module")
def learner() -> Iterator[Learner]:
    with running_learner(f"--open-port={OPEN_PORT}") as learner:
        learner.load(IMAGE)
        yield learner


def test_image_with_the_tag_latest_runs_after_the_first_advice(learner: Learner) -> None:
    learner.load("own:latest")
    pods = deployment(container=", image: own, command: [sleep, '999']")
    learner.call(
        play, str(learner.cluster.kubeconfig), [situation("latest", WEB, "cannot be pulled", CONDITIONAL, pods)]
    )


def test_failing_programs_work_after_the_change_that_the_answer_names(learner: Learner) -> None:
    learner.call(play, str(learner.cluster.kubeconfig), WITH_PROGRAMS)


@pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH")
def test_programs_with_rarer_mistakes_work_after_the_change_that_the_answer_names(learner: Learner) -> None:
    learner.call(play, str(learner.cluster.kubeconfig), MORE_WITH_PROGRAMS)


@pytest.mark.skipif(not IS_THOROUGH, reason="needs MINIK8S_THOROUGH")
def test_remedies_for_commands_probes_mounts_and_connections_work(learner: Learner) -> None:
    learner.call(play, str(learner.cluster.kubeconfig), OF_PROGRAMS)


def test_answers_end_with_a_command_that_reaches_the_server(learner: Learner) -> None:
    script = "mkdir /app/shop; cp /app/main /app/index.html; cp /app/main /app/shop; exec httpd -f -p 80 -h /app"
    for text in (single_pod("site", container=command(script), metadata=", labels: {app: site}"), tls_secret("tls")):
        learner.kubectl("apply -f -", stdin=f"---\n{text}")
    learner.kubectl("expose pod site --port=80 --type=NodePort")
    learner.kubectl("expose pod site --name=balanced --port=8080 --target-port=80 --type=LoadBalancer")
    learner.kubectl("create ingress plain --rule=site.example/shop/main=site:80")
    learner.kubectl("create ingress secured --rule=*.example.com/*=site:80,tls=tls")
    node_port = learner.get("service/site")["spec"]["ports"][0]["nodePort"]
    node_ip = learner.get("node/node-0")["status"]["addresses"][0]["address"]

    for name in ("service/site", "service/balanced", "ingress/plain", "ingress/secured"):
        assert_last_line_prints(learner, name, HEADERS)
    for url in (f"http://{node_ip}:{node_port}/main", "http://site.example/shop/main", "http://site/main"):
        assert_last_line_prints(learner, url, "the page")
    learner.kubectl("delete ingress secured")  # It would redirect the hosts of other tests to HTTPS.


def assert_last_line_prints(learner: Learner, question: str, pattern: str) -> None:
    answers = [""]

    def has_succeeded() -> bool:
        answers.append(learner.shell(f"minik8s why {question}"))
        return "this request gets the status 200" in answers[-1]

    wait_until(has_succeeded, lambda: answers[-1])
    line = answers[-1].splitlines()[-1].replace("kubectl", "minik8s kubectl")
    assert re.search(pattern, learner.shell(f"{line} 2>/dev/null")), answers[-1]


@pytest.fixture
def server_of_machine(learner: Learner, tmp_path: Path) -> Iterator[None]:
    (tmp_path / "index.html").write_text("the machine")

    def handler(*arguments: Any) -> SimpleHTTPRequestHandler:
        return SimpleHTTPRequestHandler(*arguments, directory=str(tmp_path))

    with learner.call(HTTPServer, ("127.0.0.1", OPEN_PORT), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield
        server.shutdown()


@pytest.mark.usefixtures("server_of_machine")
def test_ingress_to_localhost_reaches_the_machine_after_the_command_of_the_answer(learner: Learner) -> None:
    spec = f"spec: {{type: ExternalName, externalName: localhost, ports: [{{port: {OPEN_PORT}}}]}}"
    learner.kubectl("apply -f -", stdin=f"---\n{manifest('Service', 'dev', spec)}")
    learner.kubectl(f"create ingress dev --rule=dev.example/*=dev:{OPEN_PORT}")
    wait_until(lambda: learner.get("ingress/dev")["status"]["loadBalancer"], "the address of the Ingress")
    answer = json.loads(learner.shell("minik8s why http://dev.example -o json"))
    assert "host.minik8s.internal" in (answer["conditional_fix"] or "") and "--open-port" in answer["advice"]
    learner.shell(f"minik8s {answer['conditional_fix']}")
    assert_last_line_prints(learner, "ingress/dev", HEADERS)


@pytest.mark.usefixtures("server_of_machine")
def test_pod_with_the_network_of_its_node_reaches_the_machine_by_its_name(learner: Learner) -> None:
    client = once(f"wget -qO- http://host.minik8s.internal:{OPEN_PORT}", pod=", hostNetwork: true")
    learner.kubectl("apply -f -", stdin=f"---\n{client}")
    wait_until(lambda: learner.get("pod/web")["status"]["phase"] in ("Succeeded", "Failed"), "its end")
    assert "the machine" in learner.kubectl("logs web")


def test_debugging_container_of_each_profile_runs_with_its_capabilities(learner: Learner, tmp_path: Path) -> None:
    learner.kubectl("apply -f -", stdin=f"---\n{single_pod('app', container=command('exec sleep 999'))}")
    learner.kubectl("wait pod/app --for=condition=Ready --timeout=120s")
    (tmp_path / "user.json").write_text('{"securityContext": {"runAsUser": 7}}')  # The image would run as root.
    for profile in PROFILES:
        custom = f"--custom={tmp_path}/user.json" if profile == "restricted" else ""
        flags = f"--image={IMAGE} --target=c --profile={profile} -c {profile} {custom}"
        learner.kubectl(f"debug app {flags} -- sh -ec", "pidof sleep; grep CapEff /proc/self/status")

    def states() -> list[dict[str, Any]]:
        return [status["state"] for status in learner.get("pod/app")["status"].get("ephemeralContainerStatuses", ())]

    def have_settled() -> bool:
        settled = [state for state in states() if "terminated" in state or "Error" in str(state)]
        return len(settled) == len(PROFILES)

    wait_until(have_settled, lambda: str(states()))
    assert all(state.get("terminated", {}).get("exitCode") == 0 for state in states()), states()
    granted = {profile: int(learner.kubectl(f"logs app -c {profile}").split()[-1], 16) for profile in PROFILES}
    net_admin, sys_ptrace, sys_admin = 1 << 12, 1 << 19, 1 << 21
    assert [profile for profile in PROFILES if granted[profile] & sys_admin] == ["sysadmin"]
    assert granted["netadmin"] & net_admin and granted["general"] & sys_ptrace and not granted["restricted"]
