"""`kubectl label` and `kubectl annotate`: `KEY=VALUE` sets a label or annotation, `KEY-` removes it."""

from collections.abc import Callable

from minik8s.api.documents import Document
from minik8s.api.syntax.go_values import go_quote
from minik8s.api.syntax.names import label_value_errors
from minik8s.client.blocking.errors import CommandError, ErrorCollector
from minik8s.kubectl.command_context import CommandContext
from minik8s.kubectl.command_line import CommandSpec, FlagDefinition, FlagValues, PositionalArguments
from minik8s.kubectl.local_patch import is_client_side
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter
from minik8s.kubectl.resource_arguments import (
    ALL,
    ALL_NAMESPACES,
    FIELD_SELECTOR,
    FILENAME,
    LOCAL,
    SELECTOR,
    fetch_live_objects,
)
from minik8s.kubectl.write_requests import field_manager_flag, patch

DescribeOutcome = Callable[[Document, Document, bool], str]
"""(before, after, whether overwriting is allowed) → the result to print, such as `labeled`."""


def build_metadata_edit_command(usage: str, field: str, outcome_of: DescribeOutcome, conflict: str) -> CommandSpec:
    """Returns a command that changes metadata.`field`.

    `conflict` is the start of the error message if a value exists and may not be overwritten.
    """
    command_name = usage.split()[0]
    noun = field.removesuffix("s")

    def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
        targets, new_values, removed_keys = split_targets_and_edits(words, noun)
        if not new_values and not removed_keys and not flags.list:
            raise CommandError(f"at least one {noun} update is required")

        errors = ErrorCollector()
        report = ObjectPrinter(flags)
        for item in fetch_live_objects(kubectl, targets, flags, errors):
            with errors.collect_errors():
                before = item.document["metadata"].get(field) or {}
                if flags.list:
                    for key in sorted(before):
                        print(f"{key}={before[key]}")
                    continue

                if not flags.overwrite:
                    _check_nothing_is_overwritten(before, new_values, conflict)
                for key in removed_keys:
                    if field == "labels" and key not in before and not is_client_side(flags):
                        print(f'{noun} "{key}" not found.')

                after = {key: value for key, value in before.items() if key not in removed_keys} | new_values
                if after != before:
                    item.document["metadata"][field] = after
                    if not flags.local:
                        patch(kubectl, item, _merge_patch(field, new_values, removed_keys, flags), flags)
                report.print_result(item, outcome_of(before, after, flags.overwrite))
        errors.raise_collected()

    flags = (
        *FILENAME,
        SELECTOR,
        FIELD_SELECTOR,
        ALL,
        ALL_NAMESPACES,
        *OUTPUT,
        DRY_RUN,
        LOCAL,
        field_manager_flag(f"kubectl-{command_name}"),
        FlagDefinition("list", kind="bool", help=f"Print the {field}, one on each line."),
        FlagDefinition("overwrite", kind="bool", help=f"Replace {field} that have another value, instead of failing."),
        FlagDefinition("resource-version", help="Change the object only if this is its version."),
    )
    examples = f"kubectl {command_name} pods web tier=front\nkubectl {command_name} pod/web tier-"
    return CommandSpec(usage, "", run, flags, examples=examples)


def _check_nothing_is_overwritten(old_values: Document, new_values: dict[str, str], message_start: str) -> None:
    for key, value in new_values.items():
        if key in old_values and old_values[key] != value:
            problem = f"'{key}' already has a value ({old_values[key]})"
            raise CommandError(f"{message_start}{problem}" if message_start else f"{problem}, and --overwrite is false")


def _merge_patch(field: str, new_values: dict[str, str], removed_keys: list[str], flags: FlagValues) -> Document:
    metadata: Document = {field: new_values | dict.fromkeys(removed_keys)}
    if flags.resource_version:
        metadata["resourceVersion"] = flags.resource_version
    return {"metadata": metadata}


def _label_value_error(word: str, value: str) -> str:
    if "=" in value:
        return f"invalid label spec: {word}"
    problems = label_value_errors(value)
    return f"invalid label value: {go_quote(word)}: {';'.join(problems)}" if problems else ""


def split_targets_and_edits(words: list[str], kind: str) -> tuple[list[str], dict[str, str], list[str]]:
    """Splits the arguments into objects, values to set, and keys to remove. Raises CommandError."""
    targets: list[str] = []
    new_values: dict[str, str] = {}
    removed_keys: list[str] = []
    for word in words:
        if "=" in word:
            key, _, value = word.partition("=")
            if kind == "label" and (error := _label_value_error(word, value)):
                raise CommandError(error)
            new_values[key] = value
        elif word.endswith("-") and word != "-":
            removed_keys.append(word[:-1])
        elif new_values or removed_keys:
            raise CommandError(f"all resources must be specified before {kind} changes: {word}")
        else:
            targets.append(word)
    if both := set(new_values) & set(removed_keys):
        raise CommandError(f"can not both modify and remove a {kind} in the same command: {', '.join(sorted(both))}")
    return targets, new_values, removed_keys
