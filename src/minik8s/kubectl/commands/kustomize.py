"""`kubectl kustomize`: prints the objects that `kubectl apply -k` would apply."""

from minik8s.api.encoding.yaml_writer import dump_yaml
from minik8s.kubectl.connection.command_line import CommandSpec, FlagValues, PositionalArguments
from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.kustomize.build import build


def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if len(words) > 1:
        raise CommandError("specify one path to a kustomization directory")
    print("---\n".join(dump_yaml(document) for document in build(words[0] if words else ".")), end="")


COMMAND = CommandSpec("kustomize DIR", "", run)
