"""`kubectl diff`: compares live objects with the result of applying manifests.

The exit code is 1 if they differ, and 2 for an error.
"""

import os
import shlex
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector, StatusFailure
from minik8s.kubectl.connection.rest import APPLY_PATCH
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.connection.yaml_text import dump_yaml
from minik8s.kubectl.mutations import LAST_APPLIED, difference, field_manager, with_last_applied
from minik8s.kubectl.output.printers import without_managed_fields
from minik8s.kubectl.resource_arguments import FILENAME, SELECTOR, ResourceArgument, from_files

Document = dict[str, Any]


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> int:
    try:
        return _compare(kubectl, flags)
    except CommandError as failure:
        failure.code = 2
        raise


def _compare(kubectl: CommandContext, flags: Flags) -> int:
    if not flags.filename:
        raise CommandError("must specify one of -f and -k")
    errors = ErrorCollector()
    with tempfile.TemporaryDirectory(prefix="LIVE-") as live, tempfile.TemporaryDirectory(prefix="MERGED-") as merged:
        for item in from_files(kubectl, flags, errors):
            with errors.of_one():
                name = (
                    f"{item.resource.api_version.replace('/', '.')}.{item.resource.kind}.{item.namespace}.{item.name}"
                )
                for directory, document in zip((live, merged), _masked(*_states(kubectl, item, flags)), strict=True):
                    if document is not None:
                        shown = document if flags.show_managed_fields else without_managed_fields(document)
                        (Path(directory) / name).write_text(dump_yaml(shown))
        errors.raise_collected()
        line = shlex.split(os.environ.get("KUBECTL_EXTERNAL_DIFF") or "diff -u -N")
        try:
            code = subprocess.run([*line, live, merged]).returncode
        except OSError as error:
            raise CommandError(f"failed to run {line[0]}: {error.strerror}") from error
    return code


def _masked(live: Document | None, merged: Document) -> tuple[Document | None, Document]:
    """Returns both objects with masked Secret values, so that logs do not contain them.

    Changed values remain recognizable.
    """
    if merged["kind"] != "Secret":
        return live, merged
    before, after = ((each or {}).get("data") or {} for each in (live, merged))
    changed = {key for key in before if key in after and before[key] != after[key]}
    old, new = (
        {"data": {key: f"*** ({side})" if key in changed else "***" for key in data}}
        for data, side in ((before, "before"), (after, "after"))
    )
    return live and live | old, merged | new


def _states(kubectl: CommandContext, item: ResourceArgument, flags: Flags) -> tuple[Document | None, Document]:
    """Returns the live object, and the object that `apply` would create."""
    options = {"dryRun": "All", "fieldManager": flags.field_manager}
    try:
        live = kubectl.rest.get(item.path())
    except StatusFailure as failure:
        if failure.reason != "NotFound":
            raise
        live = None
    if flags.server_side:
        force = str(flags.force_conflicts).lower()
        path = item.path()
        return live, kubectl.rest.call("PATCH", path, item.document, content_type=APPLY_PATCH, force=force, **options)
    if live is None:
        return None, kubectl.rest.call("POST", item.resource.path(item.namespace), item.document, **options)
    import json

    noted = (live["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    change, content_type = difference(kubectl, item, json.loads(noted or "{}"), with_last_applied(item.document), live)
    if not change:
        return live, live
    # The last-applied annotation would show every change twice.
    change.get("metadata", {}).get("annotations", {}).pop(LAST_APPLIED, None)
    return live, kubectl.rest.call("PATCH", item.path(), change, content_type=content_type, **options)


COMMAND = CommandSpec(
    "diff -f FILENAME",
    "",
    run,
    (
        *FILENAME,
        SELECTOR,
        field_manager("kubectl-client-side-apply"),
        Flag("force-conflicts", kind="bool", help="With --server-side: take over fields that other managers own."),
        Flag("server-side", kind="bool", help="Show the result of a server-side apply."),
        Flag("show-managed-fields", kind="bool", help="Also compare managedFields."),
    ),
)
