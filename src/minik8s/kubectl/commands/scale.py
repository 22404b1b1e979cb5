"""`kubectl scale`: changes the number of replicas, through the subresource `scale`."""

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector
from minik8s.kubectl.connection.rest import MERGE_PATCH
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.mutations import query
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter, dry_run
from minik8s.kubectl.resource_arguments import ALL, FILENAME, SELECTOR, live
from minik8s.kubectl.waiting import Deadline, until


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    if "replicas" not in flags.given or flags.replicas < 0:
        raise CommandError(
            "The --replicas=COUNT flag is required, and COUNT must be greater than or equal to 0"
            if "replicas" in flags.given
            else 'required flag(s) "replicas" not set'
        )
    errors, report = ErrorCollector(), ObjectPrinter(flags)
    for item in live(kubectl, words, flags, errors):
        with errors.of_one():
            current = item.document.get("spec", {}).get("replicas", 0)
            if flags.current_replicas not in (-1, current):
                raise CommandError(f"Expected replicas to be {flags.current_replicas}, was {current}")
            version = item.document["metadata"]["resourceVersion"]
            if flags.resource_version not in ("", version):
                raise CommandError(f"Expected resource version to be {flags.resource_version}, was {version}")
            change = {"spec": {"replicas": flags.replicas}}
            if dry_run(flags) != "client":
                kubectl.rest.call("PATCH", item.path("scale"), change, content_type=MERGE_PATCH, **query(flags))
            report.tell(item, "scaled")
            if flags.timeout and dry_run(flags) == "none":
                replicas = flags.replicas
                until(
                    kubectl,
                    item,
                    lambda state: state is None or (state.get("status") or {}).get("replicas", 0) == replicas,  # noqa: B023
                    Deadline(flags.timeout),
                )
    errors.raise_collected()


COMMAND = CommandSpec(
    "scale --replicas=COUNT (-f FILENAME | TYPE NAME)",
    "",
    run,
    (
        *FILENAME,
        SELECTOR,
        ALL,
        *OUTPUT,
        DRY_RUN,
        Flag("replicas", kind="int", help="The new desired number of replicas. Required."),
        Flag("current-replicas", kind="int", default=-1, help="Scale only if the current number of replicas is this."),
        Flag("resource-version", help="Scale only if the object has this resourceVersion."),
        Flag("timeout", kind="duration", help="How long to wait for the new number of replicas; 0: do not wait."),
    ),
)
