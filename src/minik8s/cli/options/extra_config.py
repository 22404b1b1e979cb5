"""The flag `--extra-config`, which sets flags of a cluster's components."""

from collections.abc import Callable

import click

from minik8s.cli.options.option_types import F
from minik8s.cluster.plan.tasks import COMMANDS


def parse_extra_config(ctx: click.Context, param: click.Parameter, values: tuple[str, ...]) -> dict[str, str] | None:
    """Returns COMPONENT.FLAG → value; None if the flag was not given."""
    flags = {}
    for text in filter(None, values):
        place, sign, value = text.partition("=")
        component, dot, flag = place.partition(".")
        if not (sign and dot and flag) or component not in COMMANDS:
            raise click.BadParameter(f"{text!r} is not COMPONENT.FLAG=VALUE, with one of {', '.join(COMMANDS)}")
        flags[place] = value
    return flags if values else None


def _extra_config_option(addition: str = "") -> Callable[[F], F]:
    return click.option(
        "--extra-config",
        multiple=True,
        callback=parse_extra_config,
        metavar="COMPONENT.FLAG=VALUE",
        help="Set a flag of a component on this machine, such as apiserver.event-ttl=2h. `minik8s COMPONENT --help` "
        "lists the flags; those that take no value cannot be set. May be repeated. Later starts keep these settings, "
        "until you give --extra-config again, which replaces all of them; '' removes them. To change them, run "
        f"`minik8s down` first.{addition}  [default: keep the existing settings]",
    )


extra_config = _extra_config_option()
"""Decorator that adds the flag to a command, which gets a dict or None."""

extra_config_of_joining = _extra_config_option(
    " A machine that joins with --control-plane also gets the settings of the machine that created the token, except "
    "for those that you set here, and for addresses to listen on."
)
"""The same for `minik8s join`."""
