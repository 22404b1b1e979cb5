"""The table of `kubectl top pod`."""

import pytest

from tests.kubectl.server import Server, run


def test_sum_adds_all_containers_before_it_rounds(server: Server, capsys: pytest.CaptureFixture[str]):
    containers = [{"name": "c", "usage": {"cpu": "1500u", "memory": "1536Ki"}}]
    for name in "ab":
        path = f"/apis/metrics.k8s.io/v1beta1/namespaces/default/pods/{name}"
        server.objects[path] = {"metadata": {"name": name}, "containers": containers}
    assert run(server, "top", "pod", "--sum") == 0
    assert [line.rstrip() for line in capsys.readouterr().out.splitlines()[-3:]] == [
        "b      2m           1Mi",
        "       ________     ________",
        "       3m           3Mi",
    ]
