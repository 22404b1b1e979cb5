"""The Service that `kubectl expose` makes."""

import pytest

from tests.kubectl.server import Server, run

SERVICE = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s"}, "spec": {"selector": {"app": "a"}}}


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("service s --name=t --port=80 --selector=app=web --dry-run=client -o yaml", "  selector:\n    app: web\n"),
        ("configmap a --port=80 --selector=app=web", "error: cannot expose a ConfigMap\n"),
        ("service s --port=http", 'error: strconv.Atoi: parsing "http": invalid syntax\n'),
    ],
)
def test_expose_generates_a_service_from_its_flags_or_reports_an_error(
    server: Server, capsys: pytest.CaptureFixture[str], line: str, expected: str
):
    server.objects["/api/v1/namespaces/default/services/s"] = SERVICE
    run(server, "expose", *line.split())
    assert expected in "".join(capsys.readouterr())
