"""`minik8s help COMMAND`: does the same as `minik8s COMMAND --help`."""

import click


@click.command()
@click.argument("words", metavar="[COMMAND]...", nargs=-1)
@click.pass_context
def command(ctx: click.Context, words: tuple[str, ...]) -> None:
    """Explain a command and its flags. Without COMMAND, list all commands.

    \b
    minik8s help up
    minik8s help fault kill
    """
    # A flag could take --help as its value, and the command would then run.
    if flags := [word for word in words if word.startswith("-")]:
        raise click.UsageError(f"{flags[0]} is a flag: give only the name of a command")
    root = ctx.find_root()
    parent = root.command
    path: list[str] = []
    for word in words:
        if not isinstance(parent, click.Group):
            break
        _, subcommand, _ = parent.resolve_command(root, [word])
        assert subcommand is not None, "an unknown command raises"
        parent = subcommand
        path.append(word)
    if path == ["kubectl"]:  # It finds its subcommands itself.
        path = list(words)
    root.command.main([*path, "--help"], prog_name=root.info_name)
