"""The `minik8s` command. The module of a subcommand is only imported when it is called, because some load gRPC."""

import gc
import importlib
import re
import sys
from typing import Any

import click
lazy from click.shell_completion import CompletionItem

from minik8s.cli.options.command_words import remember_command_words
from minik8s.cli.options.exit_codes import INTERRUPTED
lazy from minik8s.cli.command_suggestions import suggest_commands
lazy from minik8s.cluster.directory.enclosing_cluster import enclosing_directory, outside_needed_error
lazy from minik8s.kit.crypto.lazy_trust_store import import_aiohttp_with_lazy_ca_load

_COMPONENTS = "Components, which the commands above start for you"

# Group → commands with their descriptions, in the order of `minik8s --help`.
GROUPS = {
    "Manage clusters": {
        "up": "Create a cluster and start it, or start an existing one with its data.",
        "down": "Stop a cluster, and delete its data on request.",
        "status": "Show the components, store members and nodes of a cluster.",
        "logs": "Print or follow the log of a component.",
        "env": "Print the endpoints and certificates of a cluster as environment variables.",
        "config": "Print the settings of a cluster as a file for `minik8s up --config`.",
        "clusters": "List the clusters on this machine.",
        "doctor": "Show which kinds of clusters this machine can run, and what is missing.",
        "backup": "Save a whole cluster in a file.",
        "restore": "Restore a cluster from a backup.",
        "upgrade": "Upgrade a running cluster to the installed version.",
        "certs": "Show when a cluster's certificates expire, and renew them.",
        "examples": "Write the files of the tutorials into a directory.",
        "completion": "Print the completion script for a shell.",
        "version": "Print the version of minik8s.",
        "help": "Explain a command and its flags.",
    },
    "Work with a cluster": {
        "kubectl": "Run kubectl commands, in this or any other cluster.",
        "store": "Read, write and watch keys, manage the store's members, or run one. It has etcd's API.",
        "ui": "Show a cluster in the browser: live, and at any earlier moment.",
        "why": "Name the cause of a problem, and the command that resolves it, in this or any other cluster.",
        "history": "Show every version of an object, and who changed it.",
        "run": "Run a program of this machine in the network of a cluster.",
        "image": "Pull, load, list, remove and build images.",
    },
    "Test your software": {
        "sweep": "Find disturbances that break an operator, and show how.",
        "rehearse": "Find out whether a chart survives a node upgrade, the loss of a zone, and its own next version.",
        "fault": "Inject faults: kill, pause, restart or partition components, or fail API requests.",
        "snapshot": "Save a cluster with simulated nodes, and fork new clusters from it.",
        "clock": "Show a cluster's time, or move it forward.",
        "requests": "List the API requests of clients, and whether each changed anything.",
        "envtest": "Print a directory with etcd, kube-apiserver and kubectl for envtest.",
        "verify": "Check a recorded history of calls and watches against the guarantees of etcd.",
    },
    "Use several machines": {
        "token": "Create, list and delete bootstrap tokens, with which machines join a cluster.",
        "join": "Add this machine to a cluster on another one.",
        "leave": "Remove this machine from a cluster that continues on others.",
        "remove-machine": "Remove a lost machine from the control plane.",
    },
    _COMPONENTS: {
        "apiserver": "Run an API server.",
        "loadbalancer": "Run a load balancer for API servers.",
        "scheduler": "Run the scheduler.",
        "controllers": "Run the controller manager.",
        "cloud": "Run the cloud controller manager.",
        "standby": "Watch a component, and start a second instance when it does not respond.",
        "metrics": "Run the metrics server.",
        "kubelet": "Run a kubelet.",
        "runtime": "Run a container runtime that serves CRI.",
        "nodes": "Run simulated nodes.",
        "proxy": "Run the service proxy.",
        "dns": "Run the cluster's DNS server.",
        "ingress": "Run the ingress controller.",
        "policy": "Enforce NetworkPolicies for the pods of a node.",
        "routes": "Maintain routes to the pods of other machines.",
        "egress": "Forward outgoing connections of a rootless cluster.",
        "storage": "Run the controllers for a CSI driver.",
        "disks": "Run a CSI driver whose volumes are files of this machine.",
    },
}
COMMANDS = {name: description for commands in GROUPS.values() for name, description in commands.items()}
_CLUSTER_COMMANDS = ("up", "down", "status", "env", "config", "upgrade", "ui")
"""Commands without arguments, whose --name selects a cluster."""
_MACHINE_COMMANDS = ("up", "down", "doctor", "backup", "restore", "upgrade", "run", "image", "join", "leave")
"""Commands that need the machine's network or the user's further IDs, which the programs of `minik8s run` lack."""


def command_module(name: str) -> str:
    """Returns the name of the module whose `command` is this subcommand."""
    if name == "kubectl":
        return "minik8s.kubectl.click_command"
    if name in GROUPS[_COMPONENTS]:
        return f"minik8s.components.{name}"
    return f"minik8s.cli.{name.replace('-', '_')}"


class _LazyGroup(click.Group):
    """A click group that lists its commands by topic, and imports a command's module when it is called."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, name: str) -> click.Command | None:
        if name not in COMMANDS:
            return None
        module = command_module(name)
        if module not in sys.modules:
            _import_without_gc(module, is_component=name in GROUPS[_COMPONENTS])
        command: click.Command = sys.modules[module].command
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        remember_command_words(ctx, args)
        name = args[0]
        is_unknown = name not in COMMANDS and not name.startswith("-")
        if is_unknown and not ctx.resilient_parsing:
            suggestions = " or ".join(f"`{line}`" for line in suggest_commands(args, COMMANDS))
            hint = f" Did you mean {suggestions}?" if suggestions else ""
            ctx.fail(f"No such command {name!r}.{hint}")
        is_work = not ctx.resilient_parsing and args[1:] not in (["-h"], ["--help"])
        if name in _MACHINE_COMMANDS and is_work and (directory := enclosing_directory()):
            raise click.ClickException(outside_needed_error(f"`minik8s {name}`", directory))
        return super().resolve_command(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        """Runs the command. For a mistake such as `minik8s up b`, it suggests `minik8s up --name b`."""
        try:
            return super().invoke(ctx)
        except KeyboardInterrupt:
            click.echo("\nAborted!", err=True)
            ctx.exit(INTERRUPTED)
        except click.UsageError as error:
            extra = re.fullmatch(r"Got unexpected extra argument \(([a-z0-9-]+)\)", error.message)
            if extra and ctx.invoked_subcommand in _CLUSTER_COMMANDS:
                suggestion = f"minik8s {ctx.invoked_subcommand} --name {extra[1]}"
                raise click.UsageError(f"{error.message}. Did you mean `{suggestion}`?", error.ctx) from error
            raise

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Completes without importing the commands."""
        items = [CompletionItem(name, help=text) for name, text in COMMANDS.items() if name.startswith(incomplete)]
        return items + click.Command.shell_complete(self, ctx, incomplete)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        width = max(map(len, COMMANDS))
        for group, commands in GROUPS.items():
            with formatter.section(group):
                if group == _COMPONENTS:  # Few users type them.
                    formatter.write_text(", ".join(commands))
                else:
                    formatter.write_dl([(name.ljust(width), description) for name, description in commands.items()])


def _import_without_gc(module: str, *, is_component: bool) -> None:
    """Imports the module of a command without garbage collection, as its objects never become garbage.

    The objects are then frozen, so that later collections skip them, too.
    """
    is_collecting = gc.isenabled()
    gc.disable()
    try:
        if is_component:  # The others may not need aiohttp at all.
            import_aiohttp_with_lazy_ca_load()
        importlib.import_module(module)
    finally:
        if is_collecting:
            gc.freeze()
            gc.enable()


@click.group(
    cls=_LazyGroup,
    epilog="`minik8s help COMMAND` explains a command. The manual is in the folder `docs` of the source.",
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
)
@click.version_option(package_name="minik8s")
def main() -> None:
    """A real, highly available Kubernetes to learn from, to test on, and to break on purpose.

    \b
    minik8s up                  create a cluster, and a kubectl context for it
    minik8s kubectl get nodes   or use your own kubectl
    minik8s fault kill leader   kill the store's leader, and measure the failover
    minik8s down                stop the cluster, and keep its data
    """
