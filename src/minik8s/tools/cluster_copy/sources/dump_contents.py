"""Builds the contents of a dump from its files, and keeps track of what it lacks. Pure."""

import contextlib
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import Any

from minik8s.api.documents import Document, conditions_of
from minik8s.tools.cluster_copy.errors import CopyError
from minik8s.tools.cluster_copy.sources.contents import SkippedInput, SourceContents, SourceKind, kind_of
from minik8s.tools.cluster_copy.sources.copied_kinds import NAMESPACE, NODE, POD, is_left_out
from minik8s.tools.cluster_copy.sources.dump_text import DumpText
from minik8s.tools.cluster_copy.sources.formats.dump_format import ALL_NAMESPACES, DumpFormat, FileRole
from minik8s.tools.cluster_copy.sources.limits import SourceLimits
from minik8s.tools.cluster_copy.sources.object_collection import HIDDEN, ObjectCollection, UnusableObjectError
from minik8s.tools.cluster_copy.sources.parsed_documents import DAMAGED_ITEMS_MAX, ParsedDocument, ParsedItem

_BEGINS_LIKE_OBJECTS = re.compile(r'\s*+(?:---\s++)?(?:[\[{]\s*+)*+"?(?:apiVersion|kind|items)"?:')  # [{"kind":
_GIT_VERSION = re.compile(r'"gitVersion": *"(v[\w.+-]+)"')
_VERSION = re.compile(r"v(\d{1,4})\.(\d{1,4})\.(\d{1,4})[\w.+-]*")  # v1.30.2-eks-1552ad0
_TABLE_HEADER = re.compile(r"\s*(NAMESPACE +)?NAME  +[A-Z]")  # NAME   READY
_NAMESPACES_SHOWN = 5
_COMMAND = "kubectl get nodes,all,pdb,pvc,pv -A -o yaml"


class DumpContentsBuilder:
    """Takes the files of a dump one by one, and returns its contents at the end."""

    def __init__(self, limits: SourceLimits) -> None:
        self._limits = limits
        self._objects = ObjectCollection(limits)
        self._skipped: list[SkippedInput] = []
        self._unreadable: dict[SourceKind, str] = {}
        self._listed_in: defaultdict[SourceKind, set[str]] = defaultdict(set)  # the namespaces that have a list
        self._damaged_kinds: set[SourceKind] = set()
        self._notes: list[str] = []
        self._version = ""

    def skip_file(self, path: str, reason: str, role: FileRole | None = None) -> None:
        """Record that a file cannot be read."""
        self._skipped.append(SkippedInput(path, reason))
        if role and role.resource:
            self._damaged_kinds.add(role.resource.kind)

    def add_file(self, path: str, role: FileRole, content: DumpText) -> None:
        """Add what a file holds. Raises CopyError if the dump exceeds a limit, or cannot be used at all."""
        text = content.text
        self._unreadable |= dict.fromkeys(content.forbidden_kinds, "forbidden")
        if role.content == "version":
            match = _GIT_VERSION.search(text)
            self._version = match[1] if match else ""
        elif role.content == "errors":
            if role.resource and text.strip() not in ("", "null", "[]", "{}"):
                self._unreadable[role.resource.kind] = "forbidden" if "forbidden" in text else "the collector failed"
        elif role.content == "possibly objects" and not _BEGINS_LIKE_OBJECTS.match(text):
            return
        elif not text or text.isspace():
            self.skip_file(path, "the file is empty", role)
        elif _TABLE_HEADER.match(text):
            self.skip_file(path, "it is a table, which kubectl prints without -o yaml or -o json", role)
        elif "\0" in text[:1000]:
            self.skip_file(path, "it is neither text nor a tar or zip archive", role)
        else:
            self._add_documents(path, role, content)

    def _add_documents(self, path: str, role: FileRole, content: DumpText) -> None:
        if line := content.first_non_utf8_line:
            self._notes.append(f"{path} is not UTF-8 from line {line} on. Its unknown characters are replaced.")
        kinds: set[SourceKind] = set()
        problems: list[SkippedInput] = []
        for document in content.documents(self._limits):
            item_type, items = _typed_items(document, role)
            if item_type and not is_left_out(kind_of(item_type)):
                kinds.add(kind_of(item_type))
            items.reverse()
            while items:  # Each item is freed as soon as the collection has its own copy.
                item = items.pop()
                if problem := item.problem or self._add_object(item.value, kinds):
                    problems.append(SkippedInput(f"{path}, line {item.line}", problem))
            if document.may_be_cut_off and not problems:
                self._notes.append(f"{path} ends within a line. If it is cut off, its last object is incomplete.")
            if len(problems) > DAMAGED_ITEMS_MAX:
                problems[DAMAGED_ITEMS_MAX:] = [SkippedInput(path, "more of the file cannot be read")]
                break
        if content.ends_within_log:
            problems.append(SkippedInput(path, "the file is cut off within the log of a container"))

        self._skipped += problems
        if problems:
            self._damaged_kinds.update(kinds)
            if role.resource:
                self._damaged_kinds.add(role.resource.kind)
        if role.complete_in:
            for kind in kinds:
                self._listed_in[kind].add(role.complete_in)

    def _add_object(self, value: Any, kinds: set[SourceKind]) -> str:
        """Add an object, and its kind to `kinds`. Returns the reason if it cannot be used."""
        try:
            kind = self._objects.add(value)
        except UnusableObjectError as error:
            return str(error)
        if kind:
            kinds.add(kind)
        return ""

    def build(self, dump_format: DumpFormat, name: str) -> SourceContents:
        """Return the contents of the dump with this name. Raises CopyError if it has neither nodes nor pods."""
        objects = list(self._objects)
        kinds = set()
        nodes = []
        namespaces = set()
        with_workloads = set()  # the namespaces that have pods or workloads
        for document in objects:
            kind = kind_of(document)
            kinds.add(kind)
            if kind == NODE:
                nodes.append(document)
            elif kind == NAMESPACE:
                namespaces.add(document["metadata"]["name"])
            elif kind == POD or kind.group == "apps":
                with_workloads.add(document["metadata"].get("namespace") or "default")
        if NODE not in kinds and POD not in kinds:
            raise CopyError(self._why_empty())

        complete = {
            kind
            for kind, listed_in in self._listed_in.items()
            if ALL_NAMESPACES in listed_in or listed_in >= with_workloads
        }
        return SourceContents(
            objects,
            dump_format.name,
            f"the {dump_format.noun} {name}",
            kubernetes_version=self._version or _newest_kubelet_version(nodes),
            taken_at=max(_recorded_times(objects), default=None),
            skipped=tuple(self._skipped),
            unreadable_kinds=self._unreadable,
            complete_kinds=frozenset(complete - self._damaged_kinds - self._unreadable.keys()),
            notes=(*self._notes, *self._notes_on_gaps(dump_format, namespaces, with_workloads)),
        )

    def _why_empty(self) -> str:
        if self._skipped:
            place, reason = self._skipped[0]
            return f"no node and no pod could be read ({place}: {reason})"
        return f"it has no nodes and no pods. To make a dump, save the output of: {_COMMAND}"

    def _notes_on_gaps(self, dump_format: DumpFormat, namespaces: set[str], with_workloads: set[str]) -> Iterator[str]:
        listed = self._listed_in.get(POD, set())
        if dump_format.namespaces_note:
            count = len(with_workloads)
            noun = "namespace" if count == 1 else "namespaces"
            yield dump_format.namespaces_note.format(count=f"{count} {noun}")
        elif ALL_NAMESPACES not in listed and (missing := sorted(namespaces - listed - with_workloads)):
            names = ", ".join(missing[:_NAMESPACES_SHOWN])
            if len(missing) > _NAMESPACES_SHOWN:
                names += f" and {len(missing) - _NAMESPACES_SHOWN} more"
            yield f"The dump does not list the pods of these namespaces: {names}."
        elif ALL_NAMESPACES in listed and len(with_workloads) == 1:
            yield (
                f"The dump has workloads only in the namespace {min(with_workloads)}. If it was made without -A, it "
                "lacks the other workloads, and the nodes of the copy have more room than the real ones."
            )
        if self._objects.has_hidden_values:
            yield f"The dump has {HIDDEN} in place of some values, such as addresses."


def _typed_items(document: ParsedDocument, role: FileRole) -> tuple[Document, list[ParsedItem]]:
    """Return apiVersion and kind of the items if the list or the path tells them, and the items with these fields."""
    fields = document.list_fields
    items = document.items
    if fields is None and isinstance(value := items[0].value, dict) and _is_empty_list(value):
        fields = value
        items = []
    kind = (fields or {}).get("kind")
    api_version = (fields or {}).get("apiVersion")
    item_type: Document = {}
    if isinstance(kind, str) and isinstance(api_version, str) and re.fullmatch(r"\w+List", kind):
        item_type = {"apiVersion": api_version, "kind": kind.removesuffix("List")}
    elif role.resource and fields is not None:
        item_type = {"apiVersion": role.resource.api_version(), "kind": role.resource.kind.name}
    for item in items:
        if isinstance(item.value, dict):
            item.value.update({field: value for field, value in item_type.items() if not item.value.get(field)})
    return item_type, items


def _is_empty_list(document: Document) -> bool:
    """Go writes an empty list with `items: null`."""
    return "items" in document and not document["items"] and str(document.get("kind") or "List").endswith("List")


def _newest_kubelet_version(nodes: Iterable[Document]) -> str:
    """No kubelet is newer than its API server."""
    infos = [(node.get("status") or {}).get("nodeInfo") for node in nodes]
    versions = [_VERSION.fullmatch(str(info.get("kubeletVersion"))) for info in infos if isinstance(info, dict)]
    newest = max(filter(None, versions), key=lambda match: [int(part) for part in match.groups()], default=None)
    return newest[0] if newest else ""


def _recorded_times(objects: Iterable[Document]) -> Iterator[datetime]:
    """Yield when the objects were created, and when the conditions of nodes and pods were written."""
    for document in objects:
        times = [document["metadata"].get("creationTimestamp")]
        if kind_of(document) in (NODE, POD):
            for condition in conditions_of(document):
                times += condition.get("lastHeartbeatTime"), condition.get("lastTransitionTime")
        for text in times:
            with contextlib.suppress(ValueError, OverflowError):
                if isinstance(text, str) and (time := datetime.fromisoformat(text)).tzinfo:
                    yield time.astimezone(UTC)
