"""`--extra-config` takes flags of any component, and says what is none."""

import click
import pytest
from click.testing import CliRunner

from minik8s.cli.options.extra_config import extra_config


@click.command()
@extra_config
def command(extra_config: dict[str, str] | None) -> None:
    click.echo(repr(extra_config))


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ([], None),
        ([""], {}),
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
