"""`minik8s why` without an object, in a running cluster."""

import json
from collections.abc import Iterator

import pytest
from click.testing import CliRunner, Result

from minik8s.cli.why import command
from minik8s.kit.time.polling import poll_until
from minik8s.testing import Cluster
from minik8s.tools.why import survey_runner

pytestmark = pytest.mark.long
PASSWORD = "correct-horse-battery"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(stores=1, apiservers=1, nodes=1, engine="fake") as cluster:
        for namespace in ("good", "shop"):
            cluster.kubectl("create", "namespace", namespace)
            cluster.kubectl("create", "deployment", "web", "--image=web:1", "-n", namespace)
            cluster.kubectl("expose", "deployment", "web", "--port=80", "-n", namespace)
            cluster.kubectl("rollout", "status", "deployment/web", "-n", namespace)
        cluster.kubectl("create", "secret", "generic", "db", f"--from-literal=password={PASSWORD}", "-n", "shop")
        cluster.kubectl("set", "selector", "service/web", f"app={PASSWORD}", "-n", "shop")
        slices = "get", "endpointslices", "-n", "shop", "-o", "jsonpath={..addresses}"
        assert poll_until(lambda: not cluster.kubectl(*slices).strip(), timeout_s=30, interval_s=0.1)
        yield cluster


def why(cluster: Cluster, *words: str) -> Result:
    return CliRunner().invoke(command, [f"--kubeconfig={cluster.kubeconfig}", *words])


def test_namespace_as_an_object_gets_the_answer_for_its_contents_without_secrets(cluster: Cluster) -> None:
    answers = [why(cluster, *words, "-o", "json") for words in (["namespace/shop"], ["-n", "shop"], ["-A"])]
    for answer in answers:
        assert answer.exit_code == 0 and PASSWORD not in answer.output
        assert [problem["affects"] for problem in json.loads(answer.output)["problems"]] == [["Service shop/web"]]


@pytest.mark.parametrize(
    ("words", "code"), [("-n good", 0), ("-n shop", 1), ("-n good service/web", 0), ("-n shop service/web", 1)]
)
def test_exit_code_is_one_for_a_problem(cluster: Cluster, words: str, code: int) -> None:
    assert why(cluster, "--exit-code", *words.split()).exit_code == code


def test_namespace_that_does_not_exist_is_an_error(cluster: Cluster) -> None:
    answer = why(cluster, "-n", "shpo")
    assert answer.exit_code == 1 and "not found" in answer.output


def test_limit_on_working_objects_hides_no_trouble_and_is_named(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(survey_runner, "_SETTLED_MAX", 0)
    output = why(cluster, "-n", "shop").output
    assert output.startswith("1 problem in namespace shop.")
    assert "Not checked: anything but the status of" in output
