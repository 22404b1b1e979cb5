"""`kubectl create`: creates objects from files; subcommands create an object of one kind from flags."""

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.create import access_generators, config_generators, service_generators, workload_generators
from minik8s.kubectl.mutations import SAVE_CONFIG, VALIDATE, create, field_manager, with_last_applied
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter
from minik8s.kubectl.resource_arguments import FILENAME, SELECTOR, from_files


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    if words:
        raise CommandError(f"Unexpected args: [{' '.join(words)}]\nSee 'kubectl create -h' for help and examples")
    if not flags.filename:
        raise CommandError("must specify one of -f and -k")
    if flags.raw:
        from minik8s.kubectl.manifests import read_text

        print(kubectl.rest.text("POST", flags.raw, read_text(flags.filename[0])).decode(errors="replace"), end="")
        return
    errors, report, count = ErrorCollector(), ObjectPrinter(flags), 0
    for item in from_files(kubectl, flags, errors):
        count += 1
        with errors.of_one():
            if flags.save_config:
                item.document = with_last_applied(item.document)
            create(kubectl, item, flags)
            report.tell(item, "created")
    errors.raise_collected()
    if not count:
        raise CommandError("no objects passed to create")


COMMAND = CommandSpec(
    "create -f FILENAME",
    "",
    run,
    (
        *FILENAME,
        SELECTOR,
        *OUTPUT,
        DRY_RUN,
        VALIDATE,
        SAVE_CONFIG,
        field_manager("kubectl-create"),
        Flag("raw", help="Send the file as a POST request to this URL path of the server."),
    ),
    commands=(
        *workload_generators.COMMANDS,
        *config_generators.COMMANDS,
        *service_generators.COMMANDS,
        *access_generators.COMMANDS,
    ),
    examples="kubectl create -f ./pod.yaml\nkubectl create deployment web --image=nginx --replicas=3",
)
