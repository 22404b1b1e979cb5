"""The objects of a copy while it is planned. Each repair changes the draft, and notes what it has done."""

from collections import defaultdict
from collections.abc import Iterator

from minik8s.api.documents import WORKLOAD_KINDS, Document, controller_of, name_of, namespace_of, pod_template_of
from minik8s.control.apiserver import resources
from minik8s.kit.time.clock import rfc3339
from minik8s.tools.cluster_copy.copy_plan import CopyNote, note_on
from minik8s.tools.cluster_copy.source_addresses import without_source_addresses
from minik8s.tools.cluster_copy.sources.contents import SourceContents, SourceKind, kind_of
from minik8s.tools.cluster_copy.stored_form import StoredForms, UnstorableObjectError

BUILT_IN_KINDS = {resource.kind: SourceKind(resource.group, resource.kind) for resource in resources.STORED}

_NamespacedName = tuple[str, str]


class CopyDraft:
    """Valid objects in their stored form. Methods that take the name of a kind mean a built-in one."""

    def __init__(self, source: SourceContents) -> None:
        self.source = source
        self.invented: list[CopyNote] = []
        self.changed: list[CopyNote] = []
        self.left_out: list[CopyNote] = []
        self.unenforced: list[CopyNote] = []
        self.source_time = rfc3339(source.taken_at.timestamp() if source.taken_at else 0)
        self._names_by_uid: dict[tuple[SourceKind, str], _NamespacedName] = {}  # only of workloads
        self._forms = StoredForms()
        self._objects: defaultdict[SourceKind, dict[_NamespacedName, Document]] = defaultdict(dict)
        # The definitions come first, as they add the kinds of other objects.
        for document in sorted(source.objects, key=lambda document: document["kind"] != "CustomResourceDefinition"):
            self._add(document)

    def __iter__(self) -> Iterator[Document]:
        return iter([document for of_kind in self._objects.values() for document in of_kind.values()])

    def of_kind(self, kind: str | SourceKind) -> list[Document]:
        """Return the objects of a kind."""
        return list(self._objects[_source_kind(kind)].values())

    def get(self, kind: str | SourceKind, name: str, namespace: str = "") -> Document | None:
        """Return an object; None if the copy does not have it."""
        return self._objects[_source_kind(kind)].get((namespace, name))

    def owner(self, document: Document, reference: Document) -> Document | None:
        """Return the owner that a reference of an object names; None if the copy does not have it."""
        kind = kind_of(reference)
        name = reference["name"]
        owner = self.get(kind, name, namespace_of(document)) or self.get(kind, name)
        return owner if owner and owner["metadata"]["uid"] == reference["uid"] else None

    def definitions(self) -> dict[SourceKind, Document]:
        """Return the CustomResourceDefinitions by the kind that they define."""
        definitions = self.of_kind("CustomResourceDefinition")
        return {
            SourceKind(definition["spec"]["group"], definition["spec"]["names"]["kind"]): definition
            for definition in definitions
        }

    def by_controller(self, kind: str) -> defaultdict[str, list[Document]]:
        """Return the objects of a kind by the UID of their controller."""
        controlled = defaultdict(list)
        for document in self.of_kind(kind):
            if reference := controller_of(document):
                controlled[reference["uid"]].append(document)
        return controlled

    def pod_templates(self) -> Iterator[tuple[Document, Document]]:
        """Yield each workload with its pod template."""
        for kind in (*WORKLOAD_KINDS, "CronJob"):
            for workload in self.of_kind(kind):
                yield workload, pod_template_of(workload)

    def is_complete(self, kind: str) -> bool:
        """Return whether the source has all objects of a kind, so that one that it lacks did not exist."""
        return BUILT_IN_KINDS[kind] in self.source.complete_kinds

    def invent(self, document: Document, reason: str) -> Document | None:
        """Add an object, and return its stored form; None if it is invalid."""
        if stored := self._add(document):
            self.invented.append(note_on(stored, reason))
        return stored

    def note_change(self, document: Document, reason: str) -> None:
        """Note that an object differs from its source."""
        self.changed.append(note_on(document, reason))

    def note_unenforced(self, document: Document, reason: str) -> None:
        """Note that the copy admits requests which the source may refuse because of this object."""
        self.unenforced.append(note_on(document, reason))

    def leave_out(self, document: Document, reason: str) -> None:
        """Remove an object."""
        del self._objects[kind_of(document)][namespace_of(document), name_of(document)]
        self.left_out.append(note_on(document, reason))

    def _add(self, document: Document) -> Document | None:
        try:
            stored, removed = self._forms.stored_form(without_source_addresses(document), self.source_time)
            if stored["kind"] in WORKLOAD_KINDS:
                self._claim_uid(stored)
            if kind_of(stored) == BUILT_IN_KINDS["CustomResourceDefinition"]:
                self._forms.add_definition(stored)
        except UnstorableObjectError as error:
            self.left_out.append(note_on(document, str(error)))
            return None
        if removed:
            self.note_change(stored, f"invalid or hidden values are removed: {', '.join(removed)}")
        self._objects[kind_of(stored)][namespace_of(stored), name_of(stored)] = stored
        return stored

    def _claim_uid(self, workload: Document) -> None:
        """Raise UnstorableObjectError for a second workload with one UID. They would fight over their pods for ever."""
        name = namespace_of(workload), name_of(workload)
        first = self._names_by_uid.setdefault((kind_of(workload), workload["metadata"]["uid"]), name)
        if first != name:
            raise UnstorableObjectError(f"it shares its UID with {'/'.join(first)}")


def _source_kind(kind: str | SourceKind) -> SourceKind:
    return BUILT_IN_KINDS[kind] if isinstance(kind, str) else kind
