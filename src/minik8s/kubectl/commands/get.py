"""`kubectl get`: prints objects as tables from the server, or in the format of -o."""

import sys
from collections.abc import Iterator
from typing import Any

from minik8s.kubectl.connection.command_line import Arguments, CommandSpec, Flag, Flags
from minik8s.kubectl.connection.discovery import DiscoveredResource
from minik8s.kubectl.connection.errors import CommandError, ErrorCollector, ErrorWithoutPrefix, StatusFailure
from minik8s.kubectl.connection.rest import JSON, TABLE
from minik8s.kubectl.connection.session import CommandContext
from minik8s.kubectl.output import printers
from minik8s.kubectl.output.tables import TableWriter
from minik8s.kubectl.resource_arguments import (
    ALL_NAMESPACES,
    FIELD_SELECTOR,
    FILENAME,
    SELECTOR,
    about_selectors,
    from_files,
    pages,
    parse_arguments,
)

Document = dict[str, Any]
Target = tuple[DiscoveredResource, str, str]  # (resource, namespace, name), with "" for all objects


def run(kubectl: CommandContext, words: Arguments, flags: Flags) -> None:
    if flags.raw:
        print(kubectl.rest.text("GET", flags.raw).decode(errors="replace"), end="")
        return
    errors = ErrorCollector()
    selected = _targets(kubectl, words, flags, errors)
    write = printers.printer(flags)
    if write and flags.show_labels:
        raise CommandError(f"--show-labels option cannot be used with {flags.output.partition('=')[0]} printer")
    if flags.watch or flags.watch_only:
        _watch(kubectl, selected, flags, write)
    elif write is None:
        _print_tables(kubectl, selected, flags, errors)
    else:
        _print_documents(kubectl, selected, flags, write, errors)
    errors.raise_collected()


def _targets(kubectl: CommandContext, words: Arguments, flags: Flags, errors: ErrorCollector) -> list[Target]:
    if flags.filename:
        return [(item.resource, item.namespace, item.name) for item in from_files(kubectl, flags, errors)]
    if not words:
        raise ErrorWithoutPrefix(
            'You must specify the type of resource to get. Use "kubectl api-resources" for a complete list of supported'
            " resources.\n\nerror: Required resource not specified.\n"
            'Use "kubectl explain <resource>" for a detailed description of that resource (e.g. kubectl explain pods).'
            "\n"
            "See 'kubectl get -h' for help and examples",
        )
    selected = parse_arguments(kubectl, words)
    if any(name for _, name in selected):
        if flags.selector or flags.field_selector:
            raise CommandError("name cannot be provided when a selector is specified")
        if flags.all_namespaces:
            raise CommandError("a resource cannot be retrieved by name across all namespaces")
    return [
        (resource, kubectl.namespace if resource.is_namespaced and not flags.all_namespaces else "", name)
        for resource, name in selected
    ]


def _query(flags: Flags) -> Document:
    return {"labelSelector": flags.selector, "fieldSelector": flags.field_selector}


def _answers(kubectl: CommandContext, target: Target, flags: Flags, accept: str, **query: Any) -> Iterator[Document]:
    """Yields the responses for the requested object, or for each page of a list."""
    resource, namespace, name = target
    path = resource.path(namespace, name, flags.subresource)
    if name:
        yield kubectl.rest.get(path, accept=accept, **query)
        return
    query |= _query(flags)
    limit = flags.chunk_size if not flags.sort_by else 0
    try:
        yield from pages(kubectl, path, limit, accept=accept, **query)
    except StatusFailure as failure:
        raise about_selectors(resource, query, failure) from failure


def _print_tables(kubectl: CommandContext, targets: list[Target], flags: Flags, errors: ErrorCollector) -> None:
    groups: list[tuple[DiscoveredResource, Document]] = []
    query = {"includeObject": "Object"} if flags.sort_by else {}
    for each in targets:
        for table in _each(kubectl, each, flags, errors, TABLE, **query):
            if groups and groups[-1][0] == each[0]:
                groups[-1][1]["rows"] += table.get("rows") or []
            else:
                groups.append((each[0], table | {"rows": table.get("rows") or []}))
    is_mixed = len({resource for resource, _ in groups}) > 1 or flags.show_kind
    shown = 0
    for resource, table in groups:
        if flags.sort_by:
            table["rows"] = _sorted(flags.sort_by, table["rows"], [row["object"] for row in table["rows"]])
        with_namespace = flags.all_namespaces and resource.is_namespaced
        kind = resource.label("").rstrip("/") if is_mixed else ""
        if text := TableWriter(flags, with_namespace=with_namespace, kind=kind).text(table):
            print("\n" * bool(shown and not flags.no_headers) + text, end="")
            shown += 1
    if not shown and not errors.found and not flags.ignore_not_found:
        is_one_namespace = not flags.all_namespaces and all(resource.is_namespaced for resource, _, _ in targets)
        place = f" in {kubectl.namespace} namespace." if is_one_namespace else ""
        print(f"No resources found{place}", file=sys.stderr)


def _print_documents(
    kubectl: CommandContext, targets: list[Target], flags: Flags, write: printers.Printer, errors: ErrorCollector
) -> None:
    items: list[Document] = []
    for each in targets:
        resource = each[0]
        for document in _each(kubectl, each, flags, errors, JSON):
            if "items" in document and not each[2]:
                own = {"apiVersion": resource.api_version, "kind": resource.kind}
                items += [own | item for item in document["items"] or []]
            else:
                items.append(document)
    if flags.sort_by:
        items = _sorted(flags.sort_by, items, items)
    is_single = len(targets) == 1 and bool(targets[0][2])
    if is_single and items:
        print(write(items[0]), end="")
    elif not is_single and (items or not errors.found):
        print(write({"apiVersion": "v1", "items": items, "kind": "List", "metadata": {"resourceVersion": ""}}), end="")


def _each(
    kubectl: CommandContext, target: Target, flags: Flags, errors: ErrorCollector, accept: str, **query: Any
) -> Iterator[Document]:
    with errors.of_one():
        try:
            yield from _answers(kubectl, target, flags, accept, **query)
        except StatusFailure as failure:
            if not (flags.ignore_not_found and failure.reason == "NotFound"):
                raise


def _sorted(path: str, rows: list[Document], documents: list[Document]) -> list[Document]:
    from minik8s.kubectl.output import sorting

    return [rows[place] for place in sorting.by(path, documents)]


def _watch(kubectl: CommandContext, targets: list[Target], flags: Flags, write: printers.Printer | None) -> None:
    if len(targets) != 1:
        raise CommandError("you may only specify a single resource type")
    resource, namespace, name = targets[0]
    accept = JSON if write else TABLE
    writer = TableWriter(flags, with_namespace=flags.all_namespaces and resource.is_namespaced)

    def show(document: Document, event: str) -> None:
        if write is None:
            print(writer.text(document, event), end="", flush=True)
        elif flags.output_watch_events:
            print(write({"type": event, "object": document}), end="", flush=True)
        else:
            print(write(document), end="", flush=True)

    revision = ""
    for document in _answers(kubectl, targets[0], flags, accept):
        revision = document["metadata"]["resourceVersion"]
        if not flags.watch_only:
            own = {"apiVersion": resource.api_version, "kind": resource.kind}
            for each in [document] if write is None or name else [own | item for item in document["items"]]:
                show(each, "ADDED")
    query = _query(flags)
    if name:
        query["fieldSelector"] = f"metadata.name={name}"
    for event in kubectl.rest.watch(resource.path(namespace), accept=accept, resourceVersion=revision, **query):
        if event["type"] != "BOOKMARK":
            show(event["object"], event["type"])


COMMAND = CommandSpec(
    "get (TYPE[.VERSION][.GROUP] [NAME | -l label] | TYPE[.VERSION][.GROUP]/NAME ...)",
    "",
    run,
    (
        ALL_NAMESPACES,
        *FILENAME,
        SELECTOR,
        FIELD_SELECTOR,
        *printers.OUTPUT,
        Flag(
            "chunk-size",
            kind="int",
            default=500,
            help="Number of objects in each request for a large list; 0: all at once.",
        ),
        Flag("ignore-not-found", kind="bool", help="Do not fail if an object does not exist."),
        Flag("label-columns", "L", kind="list", help="Labels to present as columns, separated by commas."),
        Flag("no-headers", kind="bool", help="Do not print headers."),
        Flag("output-watch-events", kind="bool", help="With --watch: print the type of each event."),
        Flag("raw", help="Request this URL path from the server, and print the unmodified response."),
        Flag(
            "server-print",
            kind="bool",
            default=True,
            help="Accepted for compatibility. Tables always come from the server.",
        ),
        Flag("show-kind", kind="bool", help="Print the kind before each name."),
        Flag("show-labels", kind="bool", help="Show all labels as the last column."),
        Flag("sort-by", help="Sort by the field that this JSONPath names, such as '{.metadata.name}'."),
        Flag("subresource", help="Read this subresource: status, scale or resize."),
        Flag("watch", "w", kind="bool", help="After listing the objects, watch for changes."),
        Flag("watch-only", kind="bool", help="Watch for changes, without listing first."),
    ),
    examples="""
kubectl get pods -o wide
kubectl get deployment/web service/web
kubectl get pods -l app=web -o jsonpath='{.items[*].metadata.name}'
""",
)
