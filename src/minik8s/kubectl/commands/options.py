"""`kubectl options`: prints the global flags."""

from minik8s.kubectl.connection.command_line import CommandSpec, FlagValues, PositionalArguments
from minik8s.kubectl.connection.session import GLOBAL_FLAGS, CommandContext
from minik8s.kubectl.output.usage import format_flags


def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    print("The following options can be passed to any command:\n")
    print("\n".join(format_flags(GLOBAL_FLAGS)))


COMMAND = CommandSpec("options", "", run)
