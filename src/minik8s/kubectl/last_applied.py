"""`kubectl apply view-last-applied`, `set-last-applied` and `edit-last-applied`: the last-applied annotation."""

import json
from typing import Any

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.connection.yaml_text import dump_yaml
from minik8s.kubectl.editor import changed_by_hand
from minik8s.kubectl.mutations import LAST_APPLIED, field_manager, patch, with_last_applied
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter, to_json
from minik8s.kubectl.resource_arguments import ALL, FILENAME, SELECTOR, ResourceArgument, from_files, live

Document = dict[str, Any]


def _view(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    errors = ErrorCollector()
    for item in live(kubectl, words, flags, errors):
        with errors.of_one():
            document = _noted(item.document)
            if document is None:
                raise _missing(item)
            print(to_json(document) if flags.output == "json" else dump_yaml(document), end="")
    errors.raise_collected()


def _set(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    """Sets the annotation from files. Nothing is written unless all objects exist."""
    errors, report, due = ErrorCollector(), ObjectPrinter(flags), []
    for item in from_files(kubectl, flags, errors):
        desired, item.document = item.document, kubectl.rest.get(item.path())
        noted = _noted(item.document)
        if noted is None and not flags.create_annotation:
            raise CommandError(f"{_missing(item)}, to create the annotation, run the command with --create-annotation")
        if noted == _noted(with_last_applied(desired)):
            print(f"set-last-applied {item.name}: no changes required.")
        else:
            due.append((item, desired))
    errors.raise_collected()
    for item, desired in due:
        _note(kubectl, item, desired, flags)
        report.tell(item, "configured")


def _edit(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    errors, report = ErrorCollector(), ObjectPrinter(flags)
    for item in list(live(kubectl, words, flags, errors)):
        with errors.of_one():
            before = _noted(item.document)
            if before is None:
                raise _missing(item)

            def save(after: Any, item: ResourceArgument = item) -> bool:
                if not isinstance(after, dict) or (after.get("metadata") or {}).get("name") != item.name:
                    raise ValueError("the name of the object must not change")
                _note(kubectl, item, after, flags)
                return True

            if changed_by_hand(before, save, is_json=flags.output == "json"):
                report.tell(item, "edited")
    errors.raise_collected()


def _noted(document: Document) -> Document | None:
    text = (document["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    return None if text is None else json.loads(text)


def _note(kubectl: CommandContext, item: ResourceArgument, desired: Document, flags: Flags) -> None:
    """Changes only the annotation of the object."""
    text = with_last_applied(desired)["metadata"]["annotations"][LAST_APPLIED]
    patch(kubectl, item, {"metadata": {"annotations": {LAST_APPLIED: text}}}, flags)


def _missing(item: ResourceArgument) -> CommandError:
    return CommandError(f"no last-applied-configuration annotation found on resource: {item.name}")


COMMANDS = (
    CommandSpec(
        "view-last-applied (TYPE [NAME | -l label] | TYPE/NAME | -f FILENAME)",
        "View the latest last-applied-configuration annotations of a resource/object",
        _view,
        (*FILENAME, SELECTOR, ALL, Flag("output", "o", default="yaml", help="yaml or json.")),
    ),
    CommandSpec(
        "set-last-applied -f FILENAME",
        "Set the last-applied-configuration annotation on a live object to match the contents of a file",
        _set,
        (
            *FILENAME,
            *OUTPUT,
            DRY_RUN,
            Flag("create-annotation", kind="bool", help="Create the annotation if the object does not have it."),
        ),
    ),
    CommandSpec(
        "edit-last-applied (RESOURCE/NAME | -f FILENAME)",
        "Edit latest last-applied-configuration annotations of a resource/object",
        _edit,
        (*FILENAME, *OUTPUT, field_manager("kubectl-client-side-apply")),
    ),
)
