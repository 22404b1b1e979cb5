"""`kubectl replace`: replaces objects by those in files; with --force it deletes and creates them."""

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector, StatusFailure
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.deletion import DELETION, delete_options
from minik8s.kubectl.mutations import SAVE_CONFIG, VALIDATE, create, field_manager, located, query, with_last_applied
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter, dry_run
from minik8s.kubectl.resource_arguments import FILENAME, ResourceArgument, from_files
from minik8s.kubectl.waiting import Deadline, until_gone


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    if not flags.filename:
        raise CommandError("must specify one of -f and -k")
    errors, report = ErrorCollector(), ObjectPrinter(flags)
    for item in from_files(kubectl, flags, errors):
        with errors.of_one():
            if flags.save_config:
                item.document = with_last_applied(item.document)
            if flags.force:
                _delete(kubectl, item, flags)
                create(kubectl, item, flags)
            elif dry_run(flags) != "client":
                replace(kubectl, item, flags)
            report.tell(item, "replaced")
    errors.raise_collected()


def replace(kubectl: CommandContext, item: ResourceArgument, flags: Flags) -> None:
    """Sends the item's document as a PUT request.

    Without a resourceVersion in the document, it replaces any version of the live object.
    """
    metadata = item.document["metadata"]
    try:
        if not metadata.get("resourceVersion"):
            metadata["resourceVersion"] = kubectl.rest.get(item.path())["metadata"]["resourceVersion"]
        path = item.path(vars(flags).get("subresource") or "")
        item.document = kubectl.rest.call("PUT", path, item.document, **query(flags))
    except StatusFailure as failure:
        raise located(failure, "replacing", item.source) from failure


def _delete(kubectl: CommandContext, item: ResourceArgument, flags: Flags) -> None:
    try:
        uid = kubectl.rest.get(item.path())["metadata"]["uid"]
        kubectl.rest.call("DELETE", item.path(), delete_options(flags))
    except StatusFailure as failure:
        if failure.reason != "NotFound":
            raise
        return
    print(f'{item.resource.label("").rstrip("/")} "{item.name}" deleted')
    until_gone(kubectl, item, uid, Deadline(flags.timeout))


COMMAND = CommandSpec(
    "replace -f FILENAME",
    "",
    run,
    (
        *FILENAME,
        *OUTPUT,
        DRY_RUN,
        VALIDATE,
        SAVE_CONFIG,
        *DELETION,
        field_manager("kubectl-replace"),
        Flag("subresource", help="Replace this subresource: status, scale or resize."),
    ),
)
