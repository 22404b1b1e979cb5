"""`kubectl patch`: changes an object with a strategic merge, JSON merge or JSON patch, given as JSON or YAML."""

from typing import Any

from minik8s.api.encoding.json_text import decode_json
from minik8s.api.encoding.yaml_text import load_json_or_yaml
from minik8s.client.blocking.errors import CommandError, ErrorCollector
from minik8s.client.blocking.rest import JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH
from minik8s.kit.data.text_encoding import first_non_utf8_line
from minik8s.kubectl.command_context import CommandContext
from minik8s.kubectl.command_line import CommandSpec, FlagDefinition, FlagValues, PositionalArguments
from minik8s.kubectl.local_patch import is_client_side, patched_document
from minik8s.kubectl.manifests import read_text
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter
from minik8s.kubectl.resource_arguments import FILENAME, LOCAL, fetch_live_objects
from minik8s.kubectl.write_requests import field_manager_flag, patch

_TYPES = {"strategic": STRATEGIC_PATCH, "merge": MERGE_PATCH, "json": JSON_PATCH}


def run(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if flags.type.lower() not in _TYPES:
        raise CommandError(f"--type must be one of [json merge strategic], not {flags.type!r}".replace("'", '"'))
    change = _read_patch(flags)
    content_type = _TYPES[flags.type.lower()]
    errors = ErrorCollector()
    printer = ObjectPrinter(flags)
    for item in fetch_live_objects(kubectl, words, flags, errors):
        with errors.collect_errors():
            before = item.document
            if is_client_side(flags):
                item.document = patched_document(before, change, content_type)
                is_unchanged = item.document == before
            else:
                patch(kubectl, item, change, flags, content_type, flags.subresource)
                revision = item.document["metadata"].get("resourceVersion")
                # A dry run keeps the resourceVersion even if it changes the object.
                is_unchanged = revision == before["metadata"].get("resourceVersion") and flags.dry_run == "none"
            printer.print_result(item, "patched (no change)" if is_unchanged else "patched")
    errors.raise_collected()


def _read_patch(flags: FlagValues) -> Any:
    if flags.patch and flags.patch_file:
        raise CommandError("cannot specify --patch and --patch-file together")
    if not flags.patch and not flags.patch_file:
        raise CommandError("must specify --patch or --patch-file containing the contents of the patch")
    text = flags.patch.encode() if flags.patch else read_text(flags.patch_file)
    try:
        # As YAML, JSON whose quotes the shell has removed would be valid, and change nothing.
        if text.lstrip().startswith(b"{") and not first_non_utf8_line(text):
            return decode_json(text, is_untyped=True)[0]
        return load_json_or_yaml(text, is_first=True)
    except ValueError as error:
        raise CommandError(f"unable to parse {text.decode(errors='replace')!r}: {error}".replace("'", '"')) from error


COMMAND = CommandSpec(
    "patch (TYPE/NAME | -f FILE) (-p TEXT | --patch-file=FILE)",
    "",
    run,
    (
        *FILENAME,
        *OUTPUT,
        DRY_RUN,
        LOCAL,
        field_manager_flag("kubectl-patch"),
        FlagDefinition("patch", "p", help="Text of the patch, in JSON or YAML."),
        FlagDefinition("patch-file", help="Read the patch from this file, in place of -p."),
        FlagDefinition(
            "type",
            default="strategic",
            help="How to interpret the patch: strategic, merge (RFC 7386) or json (RFC 6902).",
        ),
        FlagDefinition("subresource", help="Patch this subresource: status, scale or resize."),
    ),
    examples="""kubectl patch deployment web -p '{"spec":{"replicas":2}}'""",
)
