"""The preconditions of `kubectl scale` still hold when its write arrives."""

import pytest

from tests.kubectl.server import run

WEB = "/apis/apps/v1/namespaces/default/deployments/web"


def scale(replicas, version):
    return {"metadata": {"name": "web", "resourceVersion": version}, "spec": {"replicas": replicas}}


@pytest.mark.parametrize(
    ("flag", "concurrent", "result", "error"),
    [
        ("--current-replicas=2", 7, 7, "error: Expected replicas to be 2, was 7\n"),
        ("--current-replicas=2", 2, 3, ""),
        ("--resource-version=1", 2, 2, "error: Expected resource version to be 1, was 2\n"),
        ("--current-replicas=-1", 7, 3, ""),
    ],
)
def test_concurrent_write_is_checked_against_the_precondition(server, capsys, flag, concurrent, result, error):
    server.objects |= {WEB: scale(2, "1"), f"{WEB}/scale": scale(2, "1")}
    answer = server.answer

    def answer_after_another_write(method, target, body):
        if method == "PATCH":
            server.objects[f"{WEB}/scale"] = scale(concurrent, "2")
            if body.get("metadata", {}).get("resourceVersion", "2") != "2":
                return 409, {"kind": "Status", "reason": "Conflict", "message": "modified"}
        return answer(method, target, body)

    server.answer = answer_after_another_write
    assert run(server, "scale", "deployment/web", "--replicas=3", flag) == (1 if error else 0)
    assert (server.objects[f"{WEB}/scale"]["spec"]["replicas"], capsys.readouterr().err) == (result, error)


def test_current_replicas_are_those_of_the_scale_whatever_the_object_calls_them(server):
    server.objects |= {WEB: scale(0, "1") | {"spec": {"size": 2}}, f"{WEB}/scale": scale(2, "1")}
    assert run(server, "scale", "deployment/web", "--replicas=3", "--current-replicas=0") == 1
    assert run(server, "scale", "deployment/web", "--replicas=3", "--current-replicas=2") == 0
