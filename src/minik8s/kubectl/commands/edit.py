"""`kubectl edit`: opens objects in an editor, until the server accepts the changes or nothing is changed."""

import sys
from typing import Any

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import ErrorCollector
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.editor import changed_by_hand
from minik8s.kubectl.mutations import VALIDATE, difference, field_manager, patch
from minik8s.kubectl.output.printers import OUTPUT, ObjectPrinter, without_managed_fields
from minik8s.kubectl.resource_arguments import FILENAME, ResourceArgument, live

Document = dict[str, Any]


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    errors, report = ErrorCollector(), ObjectPrinter(flags)
    for item in list(live(kubectl, words, flags, errors)):
        with errors.of_one():
            if _edit(kubectl, item, flags):
                report.tell(item, "edited")
    errors.raise_collected()


def _edit(kubectl: CommandContext, item: ResourceArgument, flags: Flags) -> bool:
    """Lets the user edit one object. Returns whether it was changed."""
    before = item.document if flags.show_managed_fields else without_managed_fields(item.document)
    is_json = flags.output == "json"
    return changed_by_hand(before, lambda after: _save(kubectl, item, before, after, flags), is_json=is_json)


def _save(kubectl: CommandContext, item: ResourceArgument, before: Document, after: Any, flags: Flags) -> bool:
    if not isinstance(after, dict) or (after.get("metadata") or {}).get("name") != item.name:
        raise ValueError("the name of the object must not change")
    change, content_type = difference(kubectl, item, before, after, before)
    if not change:
        print("Edit cancelled, no changes made.", file=sys.stderr)
        return False
    patch(kubectl, item, change, flags, content_type, flags.subresource)
    return True


COMMAND = CommandSpec(
    "edit (RESOURCE/NAME | -f FILENAME)",
    "",
    run,
    (
        *FILENAME,
        *OUTPUT,
        VALIDATE,
        field_manager("kubectl-edit"),
        Flag("subresource", help="Edit this subresource: status."),
    ),
    examples="KUBE_EDITOR=nano kubectl edit deployment/web",
)
