"""`kubectl apply`: creates or updates objects from manifests, client-side or server-side; also --prune."""

import json
import sys

from minik8s.kubectl import last_applied
from minik8s.kubectl.apply_patch import without_nulls
from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector, StatusFailure
from minik8s.kubectl.connection.rest import APPLY_PATCH
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.mutations import (
    LAST_APPLIED,
    VALIDATE,
    create,
    difference,
    field_manager,
    located,
    patch,
    query,
    with_last_applied,
)
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter, dry_run
from minik8s.kubectl.resource_arguments import ALL, FILENAME, SELECTOR, ResourceArgument, from_files, kinds, listed

_MANAGER = "kubectl-client-side-apply"
_PRUNED = (
    "configmaps,endpoints,namespaces,persistentvolumeclaims,persistentvolumes,pods,replicationcontrollers,secrets,"
    "services,jobs.batch,cronjobs.batch,ingresses.networking.k8s.io,daemonsets.apps,deployments.apps,replicasets.apps,"
    "statefulsets.apps"
)
_RESOLVE = """
Please review the fields above--they currently have other managers. You can
* take them over: apply again with `--force-conflicts`
* leave them to the others: take them out of your manifest
* share them: give them the values they have now, and apply again"""


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    if words:
        raise CommandError(f"Unexpected args: [{' '.join(words)}]\nSee 'kubectl apply -h' for help and examples")
    if not flags.filename:
        raise CommandError("must specify one of -f and -k")
    if flags.server_side and dry_run(flags) == "client":
        raise CommandError("--dry-run=client doesn't work with --server-side (did you mean --dry-run=server instead?)")
    if flags.force_conflicts and not flags.server_side:
        raise CommandError("--force-conflicts only works with --server-side")
    if flags.prune and not (flags.all or flags.selector):
        raise CommandError(
            "all resources selected for prune without explicitly passing --all. To prune all resources, pass"
            " the --all flag. If you did not mean to prune all resources, specify a label selector"
        )
    errors, report, applied = ErrorCollector(), ObjectPrinter(flags), set()
    items = []
    for item in from_files(kubectl, flags, errors):
        with errors.of_one():
            applied.add((item.label, item.namespace))
            outcome = _apply_on_server(kubectl, item, flags) if flags.server_side else _apply(kubectl, item, flags)
            items.append(item)
            if not report.is_joined:
                report.tell(item, outcome)
    if report.is_joined:
        report.join(items)
    if not applied and not errors.found:
        raise CommandError("no objects passed to apply")
    errors.raise_collected()
    if flags.prune:
        _prune(kubectl, flags, report, applied)


def _apply(kubectl: CommandContext, item: ResourceArgument, flags: Flags) -> str:
    if not item.name:
        raise CommandError(
            "resource name may not be empty"
            if "generateName" not in item.document["metadata"]
            else f"from {item.document['metadata']['generateName']}: cannot use generate name with apply"
        )
    desired = with_last_applied(item.document)
    try:
        current = kubectl.rest.get(item.path())
    except StatusFailure as failure:
        if failure.reason != "NotFound":
            raise located(failure, "retrieving current configuration of", item.source) from failure
        item.document = without_nulls(desired)  # As kubectl: a later apply would delete these fields.
        create(kubectl, item, flags)
        return "created"
    noted = (current["metadata"].get("annotations") or {}).get(LAST_APPLIED)
    if noted is None:
        print(
            f"Warning: resource {item.resource.plural}/{item.name} is missing the {LAST_APPLIED} annotation which is"
            " required by kubectl apply. kubectl apply should only be used on resources created declaratively by either"
            " kubectl create --save-config or kubectl apply. The missing annotation will be patched automatically.",
            file=sys.stderr,
        )
    change, content_type = difference(kubectl, item, json.loads(noted or "{}"), desired, current)
    item.document = current
    if not change:
        return "unchanged"
    try:
        patch(kubectl, item, change, flags, content_type)
    except StatusFailure as failure:
        raise located(failure, "applying patch:\nto", item.source) from failure
    return "configured"


def _apply_on_server(kubectl: CommandContext, item: ResourceArgument, flags: Flags) -> str:
    options = query(flags)
    if "field-manager" not in flags.given:
        options["fieldManager"] = "kubectl"
    options["force"] = str(flags.force_conflicts).lower()
    try:
        path = item.path(flags.subresource)
        item.document = kubectl.rest.call("PATCH", path, item.document, content_type=APPLY_PATCH, **options)
    except StatusFailure as failure:
        causes = (failure.status.get("details") or {}).get("causes") or []
        if any(cause.get("reason") == "FieldManagerConflict" for cause in causes):
            raise CommandError(f"{failure}{_RESOLVE}") from failure
        raise
    return "serverside-applied"


def _prune(kubectl: CommandContext, flags: Flags, report: ObjectPrinter, applied: set[tuple[str, str]]) -> None:
    """Deletes objects that were applied before and are missing in the manifests.

    Only objects that match the selector, in the namespaces of the manifests, are deleted.
    """
    names = [_kind_name(each) for each in flags.prune_allowlist] or _PRUNED.split(",")
    namespaces = {namespace for _, namespace in applied if namespace}
    for resource in kinds(kubectl, ",".join(names)):
        for namespace in sorted(namespaces) if resource.is_namespaced else [""]:
            if resource.plural == "namespaces" and not flags.prune_allowlist:
                continue
            for item in list(listed(kubectl, resource, namespace, flags)):
                annotations = item.document["metadata"].get("annotations") or {}
                if LAST_APPLIED in annotations and (item.label, item.namespace) not in applied:
                    body = {"propagationPolicy": "Background"}
                    if dry_run(flags) != "client":
                        kubectl.rest.call("DELETE", item.path(), body, dryRun=query(flags).get("dryRun"))
                    report.tell(item, "pruned")


def _kind_name(text: str) -> str:
    """Parses `core/v1/ConfigMap` to a name for discovery."""
    group, _, rest = text.partition("/")
    version, _, kind = rest.partition("/")
    if not kind:
        raise CommandError(f"invalid GroupVersionKind format: {text}, please follow <group/version/kind>")
    return f"{kind}.{version}.{'' if group == 'core' else group}"


COMMAND = CommandSpec(
    "apply -f FILENAME",
    "",
    run,
    (
        *FILENAME, SELECTOR, ALL, *OUTPUT, DRY_RUN, VALIDATE, field_manager(_MANAGER),
        Flag("force-conflicts", kind="bool", help="With --server-side: take over fields that other managers own."),
        Flag("openapi-patch", kind="bool", default=True, help="Accepted for compatibility."),
        Flag("overwrite", kind="bool", default=True, help="Accepted for compatibility."),
        Flag("prune", kind="bool", help="Delete objects that were applied before and are missing in the manifests."),
        Flag("prune-allowlist", kind="array", help="With --prune: kinds to delete, as <group/version/kind>."),
        Flag("server-side", kind="bool", help="Let the server merge the objects and track the owner of each field."),
        Flag("subresource", help="With --server-side: subresource to apply to, status or scale."),
    ),
    commands=last_applied.COMMANDS,
    examples="kubectl apply -f ./web.yaml\ncat web.yaml | kubectl apply -f -",
)  # fmt: skip
