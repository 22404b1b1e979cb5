"""The output of `minik8s why`."""

import json
import socket
from pathlib import Path

import pytest
from click.testing import CliRunner

from minik8s.cli.why import command, format_diagnosis_json, format_diagnosis_text
from minik8s.tools.why.answers.diagnosis import (
    DetailsTable,
    Diagnosis,
    TriedRequest,
    healthy_diagnosis,
    kubectl_command,
    unknown_diagnosis,
)


@pytest.mark.parametrize(
    ("diagnosis", "lines"),
    [
        (Diagnosis("it is full", kubectl_command("scale", "x", namespace="a")), ["it is full", "kubectl -n a scale x"]),
        (Diagnosis("it is full", advice="Buy\na disk."), ["it is full", "# Buy a disk."]),
        (healthy_diagnosis("it works", "a", "b"), ["it works", "# Nothing is wrong with what was checked: a; b."]),
        (unknown_diagnosis("it waits"), ["it waits", "# No cause was found. It has no conditions and no events."]),
        (Diagnosis("full", kubectl_command("x"), assumption="so\nit is"), ["full", "# If so it is: kubectl x"]),
        (
            Diagnosis("red \x1b[31m\ntext", kubectl_command("\x1b")),
            ["red  [31m text", "# No single command is known to help."],
        ),
    ],
)
def test_second_output_line_is_a_fix_command_or_a_shell_comment(diagnosis: Diagnosis, lines: list[str]) -> None:
    assert format_diagnosis_text(diagnosis, []).splitlines() == lines


def test_control_characters_in_table_cells_are_replaced_by_spaces() -> None:
    section = DetailsTable("Pods", ("POD", "READY"), (("a\x9b\nb", "no"),))
    assert format_diagnosis_text(healthy_diagnosis("ok").with_details(section), []).splitlines()[3:] == [
        "Pods:",
        "  POD   READY",
        "  a  b  no",
    ]


@pytest.mark.parametrize(
    ("tried", "has_proxy", "ending"),
    [
        (TriedRequest(("curl", "http://a/?b"), status=200), False, "the status 200:\ncurl 'http://a/?b'"),
        (TriedRequest(("curl", "http://a"), error="timed out"), True, "(timed out):\ncurl --noproxy '*' http://a"),
        (TriedRequest(("kubectl", "get"), status=200), True, ":\nkubectl --context=c get"),
        (TriedRequest(("curl", "--head"), status=404), False, "404, but its path is only a guess:\ncurl --head"),
        (TriedRequest(("curl", "a"), status=404), False, "the status 404:\ncurl a"),
        (TriedRequest(("curl", "a"), status=501), False, "the status 501, so only its method is refused:\ncurl a"),
        (
            TriedRequest(("curl", "a"), "a:7", is_connection_only=True),
            False,
            "to a:7 is accepted. No more was tried, because its server may not speak HTTP. If it does, try:\ncurl a",
        ),
    ],
)
def test_answer_ends_with_the_request_that_was_tried(tried: TriedRequest, has_proxy: bool, ending: str) -> None:
    diagnosis = Diagnosis("ok", request=tried).with_details(DetailsTable("Pods", ("POD",), (("a",),)))
    assert format_diagnosis_text(diagnosis, ["--context=c"], has_proxy=has_proxy).endswith(ending)


def test_json_output_has_the_cause_and_the_fix_command_as_strings() -> None:
    document = json.loads(format_diagnosis_json(Diagnosis("full", kubectl_command("uncordon", "n")), ["--context=c"]))
    assert (document["cause"], document["fix"]) == ("full", "kubectl --context=c uncordon n")


def test_json_output_puts_a_fix_with_an_assumption_under_conditional_fix() -> None:
    document = json.loads(format_diagnosis_json(Diagnosis("full", kubectl_command("x"), assumption="it may go"), []))
    assert (document["fix"], document["conditional_fix"], document["assumption"]) == (None, "kubectl x", "it may go")


def test_as_group_flag_without_an_impersonated_user_is_rejected(tmp_path: Path) -> None:
    kubeconfig = tmp_path / "config"
    kubeconfig.write_text("clusters: [{name: c, cluster: {server: 'http://127.0.0.1:1'}}]")
    result = CliRunner().invoke(command, ["--as-group=g", f"--kubeconfig={kubeconfig}", "list", "pods"])
    assert "without impersonating a user" in result.output


def test_advice_for_a_stopped_cluster_has_a_line_of_its_own(tmp_path: Path) -> None:
    kubeconfig = tmp_path / "config"
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        server = f"http://127.0.0.1:{silent.getsockname()[1]}"
        kubeconfig.write_text(
            f"clusters: [{{name: c, cluster: {{server: '{server}'}}}}]\n"
            "contexts: [{name: c, context: {cluster: c}}]\ncurrent-context: c"
        )
        result = CliRunner().invoke(command, [f"--kubeconfig={kubeconfig}"])
    assert result.stderr.splitlines()[1:] == ["If it is a minik8s cluster, start it again with: minik8s up"]
