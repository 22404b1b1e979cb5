"""`kubectl set`: changes image, env, resources, serviceaccount, selector or subject of objects."""

import sys
from collections import Counter
from collections.abc import Callable

from minik8s.api.documents import Document, spec_of
from minik8s.api.patches.merged_lists import sorted_like
from minik8s.api.syntax.quantity import canonicalize_quantity
from minik8s.client.blocking.errors import CommandError, ErrorCollector
from minik8s.client.blocking.rest import MERGE_PATCH, STRATEGIC_PATCH
from minik8s.kubectl import podspecs
from minik8s.kubectl.command_context import CommandContext
from minik8s.kubectl.command_line import CommandSpec, FlagDefinition, FlagValues, PositionalArguments
from minik8s.kubectl.create.access_generators import subjects_from_flags
from minik8s.kubectl.create.generator import parse_key_value_pairs
from minik8s.kubectl.local_patch import is_client_side, patched_document
from minik8s.kubectl.metadata_edits import split_targets_and_edits
from minik8s.kubectl.output.printers import DRY_RUN, OUTPUT, ObjectPrinter
from minik8s.kubectl.resource_arguments import (
    ALL,
    FILENAME,
    LOCAL,
    SELECTOR,
    ResourceArgument,
    fetch_live_objects,
    parse_arguments,
)
from minik8s.kubectl.write_requests import field_manager_flag, patch

_CONTAINERS = FlagDefinition(
    "containers", "c", default="*", help="The names of the containers to change; * matches all."
)


def _patch_each_object(
    kubectl: CommandContext,
    targets: list[str],
    flags: FlagValues,
    outcome: str,
    change: Callable[[ResourceArgument], Document],
    content_type: str = STRATEGIC_PATCH,
) -> None:
    """Patches each object with the result of `change`. Objects without a change are not printed."""
    errors = ErrorCollector()
    report = ObjectPrinter(flags)
    for item in fetch_live_objects(kubectl, targets, flags, errors):
        with errors.collect_errors():
            difference = change(item)
            if difference and is_client_side(flags):
                item.document = patched_document(item.document, difference, content_type)
            elif difference:
                patch(kubectl, item, difference, flags, content_type)
            if difference or flags.output:
                report.print_result(item, outcome)
    errors.raise_collected()


def _set_image(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    targets, images, _ = split_targets_and_edits(words, "image")
    if not images:
        raise CommandError("at least one image update is required")

    def change(item: ResourceArgument) -> Document:
        changes = {}
        for name, image in images.items():
            for container in podspecs.matching_containers(item, name):
                if container.get("image") != image:
                    changes[container["name"]] = {"image": image}
        return podspecs.containers_patch(item, changes)

    _patch_each_object(kubectl, targets, flags, "image updated", change)


def _set_env(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    targets, variables, unwanted = split_targets_and_edits([*words, *flags.env], "environment variable")
    values: list[Document] = [{"name": name, "value": value} for name, value in variables.items()]
    if flags.from_:
        values += _env_from_object(kubectl, flags)
    if flags.list:
        _list_env(kubectl, targets, flags)
        return
    if not values and not unwanted:
        raise CommandError("at least one environment variable must be provided")

    def change(item: ResourceArgument) -> Document:
        changes = {}
        for container in podspecs.matching_containers(item, flags.containers):
            if env_patch := _env_patch(container.get("env") or [], values, unwanted, overwrite=flags.overwrite):
                changes[container["name"]] = env_patch
        return podspecs.containers_patch(item, changes)

    _patch_each_object(kubectl, targets, flags, "env updated", change)


def _env_patch(env: list[Document], desired: list[Document], unwanted: list[str], *, overwrite: bool) -> Document:
    """Returns the strategic merge patch for a container with the variables `env`; {} if nothing changes."""
    current = {variable["name"]: variable for variable in env}
    desired_names = [variable["name"] for variable in desired]
    if not overwrite and (taken := [name for name in desired_names if name in current]):
        raise CommandError(f"{', '.join(taken)} already has a value, and --overwrite is false")

    # A patch merges only into the first entry of a name, so repeated entries are deleted and added again.
    counts = Counter(variable["name"] for variable in env)
    repeated = [name for name in desired_names if counts[name] > 1]
    changed = []
    for variable in desired:
        old = {} if variable["name"] in repeated else current.get(variable["name"], {})
        if variable != old:
            # `value` and `valueFrom` exclude each other, so the old one is removed.
            changed.append({key: None for key in old if key not in variable} | variable)
    deleted = [{"name": name, "$patch": "delete"} for name in (*unwanted, *repeated) if name in current]
    if not changed and not deleted:
        return {}

    names = [name for name in current if name not in unwanted]
    names += [name for name in desired_names if name not in current]
    order = [{"name": name} for name in names]
    return {"env": sorted_like(changed, order, "name") + deleted, "$setElementOrder/env": order}


def _env_from_object(kubectl: CommandContext, flags: FlagValues) -> list[Document]:
    """Returns an environment variable for each key of a ConfigMap or Secret."""
    if flags.local:
        raise CommandError("--from reads an object of the server, and cannot be used with --local")
    [(resource, name)] = parse_arguments(kubectl, [flags.from_])
    reference = {"ConfigMap": "configMapKeyRef", "Secret": "secretKeyRef"}.get(resource.kind)
    if reference is None:
        raise CommandError(f"unsupported resource specified in --from: {flags.from_}")
    data = kubectl.rest.get(resource.url_path(kubectl.namespace, name)).get("data") or {}
    variables = []
    for key in sorted(data):
        if flags.keys and key not in flags.keys:
            continue
        variable = key.upper().replace("-", "_").replace(".", "_")
        if variable != key:
            print(f"Warning: key {key} transferred to {variable}", file=sys.stderr)
        variables.append({"name": flags.prefix + variable, "valueFrom": {reference: {"name": name, "key": key}}})
    return variables


def _list_env(kubectl: CommandContext, targets: list[str], flags: FlagValues) -> None:
    errors = ErrorCollector()
    for item in fetch_live_objects(kubectl, targets, flags, errors):
        for container in podspecs.matching_containers(item, flags.containers):
            print(f"# {item.resource.kind} {item.name}, container {container['name']}")
            for variable in container.get("env") or []:
                _print_variable(variable)
    errors.raise_collected()


def _print_variable(variable: Document) -> None:
    """Prints NAME=VALUE, or a comment that says where the value comes from."""
    source = variable.get("valueFrom") or {}
    if not source:
        print(f"{variable['name']}={variable.get('value', '')}")
    for field, kind in (("configMapKeyRef", "configmap"), ("secretKeyRef", "secret")):
        if reference := source.get(field):
            print(f"# {variable['name']} from {kind} {reference['name']}, key {reference['key']}")
    if reference := source.get("fieldRef"):
        print(f"# {variable['name']} from field path {reference['fieldPath']}")


def _set_resources(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    amounts = {}
    if flags.limits:
        amounts["limits"] = _parse_amounts(flags.limits, "limits")
    if flags.requests:
        amounts["requests"] = _parse_amounts(flags.requests, "requests")
    if not amounts:
        raise CommandError("you must specify an update to requests or limits (in the form of --requests/--limits)")

    def change(item: ResourceArgument) -> Document:
        changes = {}
        for container in podspecs.matching_containers(item, flags.containers):
            resources = container.get("resources") or {}
            has_amounts = all(new.items() <= (resources.get(kind) or {}).items() for kind, new in amounts.items())
            if not has_amounts:
                changes[container["name"]] = {"resources": amounts}
        return podspecs.containers_patch(item, changes)

    _patch_each_object(kubectl, list(words), flags, "resource requirements updated", change)


def _parse_amounts(text: str, flag: str) -> dict[str, str]:
    pairs = parse_key_value_pairs(text.split(","), flag)
    try:
        return {name: canonicalize_quantity(amount) for name, amount in pairs.items()}
    except ValueError as error:
        raise CommandError(str(error)) from error


def _has_target_and_value(words: PositionalArguments, flags: FlagValues) -> bool:
    """Whether the words are enough for an object and a last word with the new value. -f can name the object."""
    return len(words) >= (1 if flags.filename else 2)


def _set_service_account(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if not _has_target_and_value(words, flags):
        raise CommandError("serviceaccount is required")
    *targets, name = words

    def change(item: ResourceArgument) -> Document:
        return podspecs.wrap_pod_spec_patch(item, {"serviceAccountName": name, "serviceAccount": name})

    _patch_each_object(kubectl, targets, flags, "serviceaccount updated", change)


def _set_selector(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    if not _has_target_and_value(words, flags):
        raise CommandError("one selector is required")
    *targets, text = words
    selector = parse_key_value_pairs(text.split(","), "selector")

    def change(item: ResourceArgument) -> Document:
        before = spec_of(item.document).get("selector") or {}
        # A merge patch keeps the old keys, unless it sets them to null.
        return {"spec": {"selector": dict.fromkeys(before) | selector}}

    _patch_each_object(kubectl, targets, flags, "selector updated", change, MERGE_PATCH)


def _set_subject(kubectl: CommandContext, words: PositionalArguments, flags: FlagValues) -> None:
    subjects = subjects_from_flags(flags)
    if not subjects:
        raise CommandError("you must specify at least one value of user, group or serviceaccount")

    def change(item: ResourceArgument) -> Document:
        before = item.document.get("subjects") or []
        added = [subject for subject in subjects if subject not in before]
        return {"subjects": before + added} if added else {}

    _patch_each_object(kubectl, list(words), flags, "subjects updated", change, MERGE_PATCH)


_COMMON = (*FILENAME, SELECTOR, ALL, *OUTPUT, DRY_RUN, LOCAL, field_manager_flag("kubectl-set"))

COMMAND = CommandSpec(
    "set SUBCOMMAND",
    "",
    commands=(
        CommandSpec(
            "image (TYPE/NAME | -f FILE) CONTAINER=IMAGE...",
            "Make containers run another image",
            _set_image,
            _COMMON,
        ),
        CommandSpec(
            "env (TYPE/NAME | -f FILE) (VARIABLE=VALUE | VARIABLE-)...",
            "Add, remove or list the variables in containers' environments",
            _set_env,
            (
                *_COMMON,
                _CONTAINERS,
                FlagDefinition("env", "e", kind="array", help="KEY=VALUE to set, KEY- to remove."),
                FlagDefinition("from", help="ConfigMap or Secret whose keys become environment variables."),
                FlagDefinition("keys", kind="list", help="With --from: only use these keys."),
                FlagDefinition("list", kind="bool", help="Print the environment variables."),
                FlagDefinition(
                    "overwrite",
                    kind="bool",
                    default=True,
                    help="If false, fail when a variable is already set.",
                ),
                FlagDefinition("prefix", help="With --from: prefix for the names of the variables."),
            ),
        ),
        CommandSpec(
            "resources (TYPE/NAME | -f FILE) [--requests=AMOUNTS] [--limits=AMOUNTS]",
            "Change how much CPU and memory containers reserve and may use",
            _set_resources,
            (
                *_COMMON,
                _CONTAINERS,
                FlagDefinition("limits", help="Resource limits, such as cpu=200m,memory=512Mi."),
                FlagDefinition("requests", help="Resource requests, such as cpu=100m,memory=256Mi."),
            ),
        ),
        CommandSpec(
            "serviceaccount (TYPE/NAME | -f FILE) ACCOUNT",
            "Make the pods of a workload run as another ServiceAccount",
            _set_service_account,
            _COMMON,
            aliases=("sa",),
        ),
        CommandSpec(
            "selector (TYPE/NAME | -f FILE) KEY=VALUE[,…]", "Point a Service to other pods", _set_selector, _COMMON
        ),
        CommandSpec(
            "subject (TYPE/NAME | -f FILE) (--user=NAME | --group=NAME | --serviceaccount=NAMESPACE:NAME)...",
            "Grant the role of an existing binding to further subjects",
            _set_subject,
            (
                *_COMMON,
                FlagDefinition("user", kind="array", help="User who gets the role; may be repeated."),
                FlagDefinition("group", kind="array", help="Group whose members get the role; may be repeated."),
                FlagDefinition(
                    "serviceaccount", kind="array", help="NAMESPACE:NAME of a ServiceAccount that gets the role."
                ),
            ),
        ),
    ),
    examples="kubectl set image deployment/web web=nginx:2\nkubectl set env deployment/web LOG=debug",
)
