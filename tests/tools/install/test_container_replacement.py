"""Which containers a program replaces, and with which command line."""

import pytest

from minik8s.tools.install.container_replacement import all_containers, command_line, containers_replaced_by
from minik8s.tools.install.errors import InstallError
from tests.helpers.factories import deployment_document

CANDIDATES = all_containers(
    [
        deployment_document(
            "scaler",
            pod_spec={
                "containers": [{"name": "proxy", "image": "a/proxy"}, {"name": "manager", "image": "a/scaler:1"}]
            },
        ),
        deployment_document("hooks", container={"name": "hooks", "image": "a/scaler:1", "args": ["webhook"]}),
        deployment_document("metrics", container={"name": "main", "image": "a/scaler:1", "command": ["/adapter"]}),
    ]
)


@pytest.mark.parametrize(
    ("program", "command", "args", "expected"),
    [
        ("bin/manager", "/manager", "--leader-elect", "bin/manager --leader-elect"),
        ("bin/manager", "/manager controller", "--a", "bin/manager controller --a"),
        ("bin/manager --a=2", "/manager", "controller --a=1", "bin/manager controller --a=1 --a=2"),
        ("bin/manager controller", "/manager", "controller --a", "bin/manager controller --a"),
        ("bin/manager", "", "controller --a", "bin/manager controller --a"),
        ("bin/manager", "", "/opt/run --a", "bin/manager --a"),
        ("bin/manager", "/bin/tini -- /manager", "--a", "bin/manager --a"),
        ("bin/manager --a", "sh -c", "/opt/run", "bin/manager --a"),
        ("kopf run src/op.py", "kopf run /src/op.py --verbose", "--a", "kopf run src/op.py --verbose --a"),
        ("kopf run -m op", "", "--all-namespaces", "kopf run -m op --all-namespaces"),
        ("venv/bin/server", "", "server controller", "venv/bin/server controller"),
    ],
)
def test_local_program_gets_the_args_of_the_container_it_replaces(
    program: str, command: str, args: str, expected: str
) -> None:
    assert command_line(program.split(), {"command": command.split(), "args": args.split()}) == expected.split()


@pytest.mark.parametrize(
    ("program", "name", "expected"),
    [
        ("bin/manager", "", ["scaler/manager", "hooks/hooks"]),
        ("bin/adapter", "", ["metrics/main"]),
        ("bin/manager", "hooks", ["hooks/hooks"]),
        ("bin/manager", "scaler/proxy", ["scaler/proxy"]),
    ],
)
def test_local_program_replaces_all_containers_with_the_same_image_and_command(
    program: str, name: str, expected: list[str]
) -> None:
    assert [*map(str, containers_replaced_by([program], CANDIDATES, name))] == expected


def test_ambiguous_or_unknown_deployment_error_lists_the_candidate_containers() -> None:
    with pytest.raises(InstallError, match="--deployment: hooks/hooks, metrics/main"):
        containers_replaced_by(["./run"], CANDIDATES[2:])
    with pytest.raises(InstallError, match=r"no Deployment web; .* scaler/proxy"):
        containers_replaced_by(["./run"], CANDIDATES, "web")


def test_an_image_that_is_a_number_is_left_for_the_api_server_to_refuse() -> None:
    candidates = all_containers([deployment_document("web", container={"name": "main", "image": 3})])
    assert [each.program for each in containers_replaced_by(["bin/manager"], candidates)] == [("3", "")]
