"""`minik8s version`: does the same as `minik8s --version`."""

import click


@click.command()
@click.pass_context
def command(ctx: click.Context) -> None:
    """Print the version of minik8s. `minik8s kubectl version` prints that of Kubernetes.

    \b
    minik8s version
    """
    root = ctx.find_root()
    root.command.main(["--version"], prog_name=root.info_name)
