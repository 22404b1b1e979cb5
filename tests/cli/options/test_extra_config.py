"""`--extra-config` takes flags of any component, and says what is none."""

from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from minik8s.cli.main import main
from minik8s.cli.options.extra_config import extra_config, parse_extra_config, resolve_extra_config
from minik8s.cluster import launch
from minik8s.cluster.directory.cluster import load_cluster
from minik8s.cluster.directory.requested_settings import resolve_settings
from tests.cluster.factories import wanted


@click.command()
@extra_config
def command(extra_config: dict[str, str] | None) -> None:
    click.echo(repr(extra_config))


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ([], None),
        (["kubelet.node-labels=a=b", "dns.ttl=5"], {"kubelet.node-labels": "a=b", "dns.ttl": "5"}),
    ],
)
def test_extra_config_is_parsed_as_component_dot_flag_equals_value(
    given: list[str], meant: dict[str, str] | None
) -> None:
    arguments = [part for each in given for part in ("--extra-config", each)]
    assert CliRunner().invoke(command, arguments).output == f"{meant!r}\n"


@pytest.mark.parametrize("wrong", ["kubelet", "kubelet.ttl", "kubelet=5", "nobody.ttl=5"])
def test_unknown_component_flag_is_rejected(wrong: str) -> None:
    done = CliRunner().invoke(command, ["--extra-config", wrong])
    assert done.exit_code == 2
    assert "is not COMPONENT.FLAG=VALUE, with one of store, apiserver" in " ".join(done.output.split())


@pytest.mark.parametrize(
    ("setting", "said"),
    [
        ("apiserver.event-tl=2h", "no such flag. Did you mean event-ttl? `minik8s apiserver --help`"),
        ("apiserver.event-ttl=soon", "soon"),
        ("apiserver.audit-policy-file=missing.yaml", "missing.yaml' does not exist"),
        ("apiserver.allow-loopback-endpoints=true", "takes no value"),
        ("store.snapshot-count=many", "'many' is not a valid integer"),
    ],
)
def test_up_refuses_a_wrong_setting_and_keeps_the_saved_ones(tmp_path: Path, setting: str, said: str) -> None:
    saved = resolve_settings(tmp_path / "a", wanted(extra_config={"apiserver.event-ttl": "2h"}))
    done = CliRunner().invoke(main, ["up", "--name", "a", "--data-dir", str(tmp_path), "--extra-config", setting])
    assert done.output.startswith(f"Error: --extra-config {setting}: ")
    assert said in done.output
    assert load_cluster(tmp_path / "a") == saved


def test_up_saves_the_absolute_path_of_a_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(launch, "full_disk_message", lambda directory: "the start ends here")
    (tmp_path / "policy.yaml").touch()
    setting = "apiserver.audit-policy-file=policy.yaml"
    done = CliRunner().invoke(main, ["up", "--data-dir", "data", "--kubeconfig", "config", "--extra-config", setting])
    assert "the start ends here" in done.output
    assert list(load_cluster(tmp_path / "data/default").extra_config.values()) == [str(tmp_path / "policy.yaml")]


@pytest.mark.parametrize(
    ("place", "value", "is_resolved"),
    [
        ("apiserver.audit-policy-file", "policy.yaml", True),
        ("apiserver.audit-log-path", "audit.log", True),
        ("apiserver.audit-log-path", "-", False),
        ("apiserver.audit-log-path", "saved.log", False),
        ("apiserver.audit-log-path", "logs/audit.log", False),
        ("apiserver.client-ca-file", "pki/ca.crt", False),
    ],
)
def test_relative_path_is_resolved_unless_it_means_a_file_of_the_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, place: str, value: str, is_resolved: bool
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "policy.yaml").touch()
    resolved = resolve_extra_config({place: value}, tmp_path / "data/a", {"apiserver.audit-log-path": "saved.log"})
    assert resolved[place] == (str(tmp_path / value) if is_resolved else value)


@pytest.mark.parametrize(
    ("values", "result"),
    [
        (("apiserver.log-level=debug",), {"apiserver.event-ttl": "2h", "apiserver.log-level": "debug"}),
        (("apiserver.event-ttl=3h",), {"apiserver.event-ttl": "3h"}),
        (("", "apiserver.log-level=debug"), {"apiserver.log-level": "debug"}),
        (("",), {}),
    ],
)
def test_earlier_settings_stay_unless_an_empty_value_removes_them(tmp_path, values, result):
    given = parse_extra_config(None, None, values)
    assert resolve_extra_config(given, tmp_path, {"apiserver.event-ttl": "2h"}) == result
