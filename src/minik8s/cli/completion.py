"""`minik8s completion`: prints the completion script for a shell."""

import click
from click.shell_completion import get_completion_class


@click.command()
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@click.pass_context
def command(context: click.Context, shell: str) -> None:
    """Print a script with which a shell completes commands, flags, clusters, components and `minik8s kubectl`.

    \b
    eval "$(minik8s completion bash)"    in ~/.bashrc; with zsh, in ~/.zshrc
    minik8s completion fish | source     in ~/.config/fish/config.fish
    """
    completion = get_completion_class(shell)
    assert completion is not None
    click.echo(completion(context.find_root().command, {}, "minik8s", "_MINIK8S_COMPLETE").source())
