"""How a sweep explains what it has found."""

from minik8s.cluster.calls.request_log import LoggedRequest
from minik8s.sweep.disturbances.disturbance import USER, parse
from minik8s.sweep.observation.objects import ObjectId
from minik8s.sweep.observation.outcomes import Difference, RunOutcome
from minik8s.sweep.verdict.findings import as_json, finding, text

LOST = parse("lost:create:services:default/web:1")
GROUP = ObjectId(("WorkerGroup", "default", "web"))


def request(verb: str, resource: str, name: str, code: int = 200) -> LoggedRequest:
    return LoggedRequest(
        verb, resource, "default", name, f"{USER}:0", "python", code=code, at="2026-01-01T00:00:01.234567Z"
    )


def test_a_report_begins_with_cause_and_effect_and_ends_with_a_command() -> None:
    missing = [
        Difference("missing", 0, ObjectId(("Pod", "default", "web-*")), expected="2", actual="0"),
        Difference("missing", 0, GROUP, expected="1", actual="0"),
    ]
    requests = [request("list", "pods", ""), request("create", "services", "web"), request("get", "pods", "a", 404)]
    found = finding(LOST, missing, RunOutcome(requests=requests), seen=3, runs=3)
    assert text(found, 1, ["minik8s", "sweep", "--apply", "a.yaml", "--", "python", "my operator.py"]).splitlines() == [
        "1. If the response to `create services web` is lost, no WorkerGroup web is ever created.",
        "   Seen in 3 of 3 runs.",
        "   Requests of the program around this moment:",
        "     00:00:01.234 create services web: no response  ← disturbed",
        "     00:00:01.234 get pods a: 404",
        "   Differences from undisturbed runs:",
        "     Pod web-*: 2 → 0",
        "     WorkerGroup web: 1 → 0",
        f"   To repeat this run: minik8s sweep --apply a.yaml --only {LOST.id} -- python 'my operator.py'",
    ]
    command = ["minik8s", "sweep", "--only", "a", "--only=b", "--json", "--", "python", "--only", "c"]
    again = ["minik8s", "sweep", "--json", "--only", LOST.id, "--", "python", "--only", "c"]
    assert as_json(found, command)["command"] == again
    assert as_json(found, ["minik8s", "sweep"])["disturbance"] == LOST.id


def test_a_report_says_how_often_the_problem_occurs_without_a_disturbance() -> None:
    found = finding(LOST, [Difference("missing", 0, GROUP, expected="1", actual="0")], RunOutcome(), seen=4, runs=5)
    found.undisturbed_seen, found.undisturbed_runs = 1, 10
    assert text(found, 1).splitlines()[1:3] == [
        "   Seen in 4 of 5 runs.",
        "   It also happens now and then without any disturbance: in 1 of 10 runs.",
    ]


def test_a_disturbed_watch_is_explained_by_the_writes_after_it() -> None:
    late = parse("late:start/watch:services:/:1")
    outcome = RunOutcome(start_requests=[request("watch", "services", "")], requests=[request("create", "pods", "a")])
    assert finding(late, [Difference("missing", 0, GROUP)], outcome, seen=3, runs=3).requests == outcome.requests


def test_each_effect_has_its_words() -> None:
    stays = Difference("changed", 0, GROUP, "status.phase", '"Running"', '"Pending"')
    effects = {
        stays: '`status.phase` of WorkerGroup web stays "Pending" instead of "Running"',
        Difference(
            "changed", 0, GROUP, "status.phase", '"Running"'
        ): '`status.phase` of WorkerGroup web is never set to "Running"',
        Difference("extra", 0, GROUP, "", "1", "2"): "there are 2 WorkerGroup web instead of 1",
        Difference("left", 1, GROUP, "", "0", "1"): "WorkerGroup web is left after the deletion",
        Difference("recreated", 0, GROUP): "WorkerGroup web is deleted and created again",
        Difference("endless", 0, GROUP): "the changes of WorkerGroup web never end",
        Difference("crashed", actual="1"): "the program ends again and again, with the exit code 1",
        Difference("failed", actual="no page\nmore"): "the test fails: no page",
    }
    for difference, effect in effects.items():
        found = finding(LOST, [difference], RunOutcome(), seen=3, runs=3)
        assert found.sentence == f"If the response to `create services web` is lost, {effect}."
