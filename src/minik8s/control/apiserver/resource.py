"""Defines Resource, the description of one API kind that drives routes, discovery, OpenAPI, tables, storage and writes.

A built-in kind is one file in `resources/`; `extensions` creates the same object from a CustomResourceDefinition.
Documents are dict trees. Hooks change them in place and never do I/O.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec

from minik8s.api.documents import Document
from minik8s.api.errors import Cause, qualified
from minik8s.api.kind import Kind
from minik8s.api.syntax.names import subdomain_name_error
from minik8s.control.apiserver.table_columns import CREATED_AT, NAME, Column
from minik8s.kit.data.json_tree import deep_copy

FieldPath = tuple[str, ...]
"""The names that lead to a field, such as `("spec", "selector")`."""

CLIENT_METADATA = ("annotations", "finalizers", "labels", "ownerReferences")
"""The fields of the metadata that clients can change."""


class ClusterUniqueValue(msgspec.Struct, frozen=True):
    """A value that only one object may hold, such as the IP address of a Service or a node port.

    The object and its claims are written in one transaction, so two API servers never assign the same value, and a
    claim never outlives its object.
    """

    name: str  # unique in the cluster: "serviceips/10.96.0.1", "servicenodeports/30001"
    taken: Cause  # the error for a client that requests a value of another object
    # An object that represents the claim (IPAddress), and its kind: created and deleted with it (`ip_address_records`).
    record: tuple[Resource, Document] | None = None


def default_empty_spec(document: Document) -> None:
    """Gives an object that was sent without a spec an empty one, for kinds that have no other defaults."""
    document.setdefault("spec", {})


def _no_unique_values(document: Document) -> Sequence[ClusterUniqueValue]:
    return ()


def _no_op_hook(*documents: Document | str) -> None:
    """The default of hooks: does nothing."""


def _no_errors(*documents: Document) -> list[Cause]:
    """The default of validation hooks: reports no errors."""
    return []


def _no_time_errors(new: Document, old: Document, now_s: float) -> list[Cause]:
    return []


def _no_warnings(document: Document, old: Document | None) -> list[str]:
    return []


def _no_op_post_admission_hook(document: Document) -> Sequence[str]:
    """The default of `settle`: changes nothing, and returns no warnings."""
    return ()


def _no_finalizers(document: Document) -> Sequence[str]:
    return ()


def _no_selectable_fields(document: Document) -> dict[str, str]:
    return {}


def _no_row_conditions(document: Document) -> list[Document]:
    return []


def _no_table_cells(document: Document, now_s: float) -> Sequence[Any]:
    return ()


@dataclass(frozen=True, slots=True)
class Resource:
    """The description of one API kind in one version: names, storage, table columns, defaulting and validation.

    Hooks see documents after decoding and before commit, in this order:

    - create: `stamp`, `default` → mutating admission → `on_create`, `settle`
      → `validate_generated`, `validate`, `validate_create`
    - update: `stamp`, `default`, `default_update` → mutating admission → `on_update`, `stamp_update`
      → `validate`, `validate_update`
    - status: `default_status` → mutating admission → `prepare_status`, `stamp_status` → `validate_status`

    Validating admission comes last. The client owns the fields that are set before mutating admission, and no others.
    Of the other subresources, only `approval` has a hook here.
    """

    # Names, storage and endpoints.
    of: Kind[Any]  # kind and model, which has the field names and types
    # The key below /registry/, as upstream: "services/specs", "minions" for nodes. Default: the plural name.
    storage_prefix: str = ""
    verbs: tuple[str, ...] = ("create",)  # of kinds that are not stored: see `handler.KubernetesApi.answers`
    needs_revision: bool = False  # an update must have the current resourceVersion
    returns_deleted: bool = False  # DELETE returns the deleted object, not a Status
    singular: str = ""  # lower-case kind if empty
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    subresources: tuple[str, ...] = ()  # "status", "scale", "log", "binding", …

    # The table that `kubectl get` prints.
    columns: tuple[Column, ...] = (NAME, CREATED_AT)  # upstream's default for kinds without a table
    # The cells of the columns without a `cell` function, given the time in seconds.
    cells: Callable[[Document, float], Sequence[Any]] = _no_table_cells
    # Returns the objects of a table as its cells show them, if that depends on the other rows.
    table_documents: Callable[[Sequence[Document]], Sequence[Document]] = list
    row_conditions: Callable[[Document], list[Document]] = _no_row_conditions  # the conditions of a table row

    # The hooks that set defaults and prepare a write.
    default: Callable[[Document], None] = _no_op_hook
    stamp: Callable[[Document, str], None] = _no_op_hook  # sets missing timestamps: (new, current time)
    stamp_update: Callable[[Document, Document, str], None] = _no_op_hook  # renews them: (new, old, current time)
    default_update: Callable[[Document, Document], None] = _no_op_hook  # (new, old)
    default_status: Callable[[Document, Document], None] = _no_op_hook  # (new, old)
    # The defaults that follow from `on_create`. Upstream sets them when it reads the store, so no webhook sees them.
    default_stored: Callable[[Document], None] = _no_op_hook
    # The initial status, which replaces the client's. None: `on_create` sets it. Only for kinds with a status.
    first_status: Mapping[str, Any] | None = field(default_factory=dict, hash=False)
    on_create: Callable[[Document], None] = _no_op_hook
    # The part of `on_create` that returns warnings for the client.
    settle: Callable[[Document], Sequence[str]] = _no_op_post_admission_hook
    on_update: Callable[[Document, Document], None] = _no_op_hook  # (new, old); the status is that of the old one

    # The hooks that validate a write, prepare a status, and warn.
    validate: Callable[[Document], list[Cause]] = _no_errors
    validate_generated: Callable[[Document], list[Cause]] = _no_errors  # rules for new objects only, before `validate`
    validate_create: Callable[[Document], list[Cause]] = _no_errors  # rules for new objects only, after `validate`
    validate_update: Callable[[Document, Document], list[Cause]] = _no_errors  # (new, old)
    # For writes of the subresource status, (new, old): `prepare_status` sets dependent fields. `validate_status`
    # replaces `validate` and `validate_update`.
    prepare_status: Callable[[Document, Document], None] = _no_op_hook
    # Sets missing timestamps in such a status, or in the conditions of an approval: (new, old, current time).
    stamp_status: Callable[[Document, Document, str], None] = _no_op_hook
    validate_status: Callable[[Document, Document], list[Cause]] | None = None
    # Compares a valid status with the machine's clock, which its writer follows: (new, old, current time in seconds).
    validate_status_times: Callable[[Document, Document, float], list[Cause]] = _no_time_errors
    # The warnings for an accepted object, (new, old or None), and for an accepted status. They are lazy, because the
    # response has only the first ones.
    warn: Callable[[Document, Document | None], Iterable[str]] = _no_warnings
    warn_status: Callable[[Document, Document | None], Iterable[str]] = _no_warnings

    # Selectable fields, unique values and the object's name.
    # The fields for field selectors, except metadata.name and metadata.namespace. Custom kinds have theirs in `custom`.
    fields: Callable[[Document], dict[str, str]] = _no_selectable_fields
    # The unique values of the object. If a value that admission chose is already taken, the write starts again from the
    # document before admission. If the client chose the value, the response is 422 with `taken`.
    claims: Callable[[Document], Sequence[ClusterUniqueValue]] = _no_unique_values
    field_names: tuple[str, ...] = ()  # the keys that `fields` returns; default: those for an empty object
    selectable: Mapping[str, str] | None = None  # name in selectors → key of `fields`, where they differ
    validate_name: Callable[[str], str | None] = subdomain_name_error  # returns the error in a name, or None

    # Deletion.
    prepare_delete: Callable[[Document], None] = _no_op_hook  # when the deletion begins: finalizers, conditions
    # Then, if the object is not removed at once: changes it after it has got its deletionTimestamp.
    on_terminate: Callable[[Document], None] = _no_op_hook
    # The grace period with which a deletion begins, given the one in the request. None: the kind has no grace periods.
    grace_period_s: Callable[[Document, int | None], int] | None = None
    spec_finalizers: Callable[[Document], Sequence[str]] = _no_finalizers  # finalizers outside of the metadata
    orphans_by_default: bool = False  # A deletion without a propagation policy keeps the dependents,
    orphan_warning: str = ""  # and gets this warning.

    # The ways in which single kinds and versions differ from the rest.
    has_generation: bool = True  # whether a new object gets metadata.generation
    increments_generation: bool = True  # whether a change of the spec increments it
    allows_create_on_update: bool = False  # whether a PUT creates a missing object
    allows_delete_collection: bool = True  # whether one request can delete all objects
    hashed_version: str = ""  # the version in the storageVersionHash of discovery, if upstream stores another one
    validates_only_spec: bool = False  # `validate` reads only the spec, so it is skipped while that is unchanged
    # The fields of CLIENT_METADATA that a write of the status does not change. Kubelets set labels of nodes this way.
    kept_by_status: tuple[str, ...] = ()
    # For a version that is not stored: the conversion from and to the stored version. The hooks of the stored version
    # apply, except for `validate`, `validate_create` and `validate_update`: those of this version check the converted
    # document.
    conversion: VersionConversion | None = None
    # Annotations that represent fields of another version. As upstream, PartialObjectMetadata does not have them.
    field_annotations: frozenset[str] = frozenset()
    custom: CustomKindDetails | None = None  # for kinds of CustomResourceDefinitions
    deprecated: str = ""  # the deprecation warning of a built-in version
    # The objects that cannot be deleted by name, each with the reason. As upstream, their collection can be deleted.
    undeletable: Mapping[str, str] | None = None
    # False: the garbage collector does not watch the kind, so it would never remove the finalizer of a policy.
    has_propagation_policies: bool = True

    # Copied from `of`, because every request reads them many times.
    group: str = field(init=False, compare=False, repr=False)  # "" is the core group
    version: str = field(init=False, compare=False, repr=False)
    kind: str = field(init=False, compare=False, repr=False)
    plural: str = field(init=False, compare=False, repr=False)
    namespaced: bool = field(init=False, compare=False, repr=False)
    model: type[msgspec.Struct] = field(init=False, compare=False, repr=False)
    api_version: str = field(init=False, compare=False, repr=False)  # `v1`, `apps/v1`
    # `pods`, `deployments.apps`. Compare this: a custom kind can have the `kind` and `plural` of a built-in one.
    group_resource: str = field(init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        for name in ("group", "version", "plural", "namespaced", "model", "api_version"):
            object.__setattr__(self, name, getattr(self.of, name))
        object.__setattr__(self, "kind", self.of.name)
        object.__setattr__(self, "group_resource", qualified(self.plural, self.group))
        if not self.storage_prefix and self.is_stored:
            object.__setattr__(self, "storage_prefix", self.of.plural)
        if not self.field_names:
            object.__setattr__(self, "field_names", tuple(self.fields({})))

    @property
    def deprecation_warning(self) -> str:
        """The deprecation warning in every response for the kind, or an empty text."""
        return self.custom.deprecation if self.custom else self.deprecated

    @property
    def singular_name(self) -> str:
        """The singular name of the kind, such as `pod`."""
        return self.singular or self.kind.lower()

    @property
    def list_kind(self) -> str:
        """The kind of a list of these objects, such as `PodList`."""
        return (self.custom and self.custom.list_kind) or f"{self.kind}List"

    @property
    def is_stored(self) -> bool:
        """Whether objects of the kind are stored, unlike reviews such as TokenReview."""
        return self.of.is_stored

    def is_kind_of(self, document: Document) -> bool:
        """Whether a document has this group and kind, in any version."""
        return document.get("kind") == self.kind and document.get("apiVersion", "").rpartition("/")[0] == self.group

    def has_status(self) -> bool:
        """Whether the kind has a status subresource, the only way to write the status."""
        return "status" in self.subresources

    def add_empty_status(self, document: Document) -> None:
        """Adds the fields of the status that Go encodes even if the client has sent none."""
        if self.first_status is not None and self.has_status():
            document["status"] = deep_copy(dict(self.first_status)) | document.get("status", {})

    def prepare_create(self, document: Document) -> None:
        """Resets fields of a new object that clients may not set, and sets those that only the server knows."""
        if self.first_status is not None and self.has_status():
            document["status"] = deep_copy(dict(self.first_status)) if self.first_status else {}
        self.on_create(document)

    def prepare_update(self, new: Document, old: Document) -> None:
        """Copies the fields from the old object that an update may not change, such as the status."""
        if self.has_status():
            new.pop("status", None)
            if "status" in old:
                new["status"] = deep_copy(old["status"])
        self.on_update(new, old)

    def table_row(self, document: Document, now_s: float) -> list[Any]:
        """Returns the table row of an object, given the time in seconds."""
        computed_cells = iter(self.cells(document, now_s))
        cells = [column.cell(document, now_s) if column.cell else next(computed_cells) for column in self.columns]
        return [*cells, *computed_cells]


class VersionConversion(msgspec.Struct, frozen=True):
    """The conversion of a built-in kind between one version and the stored one.

    The results may share subtrees with the arguments.
    """

    stored: Resource
    from_stored: Callable[[Document], Document]
    to_stored: Callable[[Document], Document]


class CustomKindDetails(msgspec.Struct, frozen=True):
    """One version of a custom kind: its schema, and the functions that prune, convert and validate its objects.

    The kind's `model` only describes the metadata.

    All versions are stored under one prefix, each object in the version that was the storage version when it was
    written. Hooks see documents in their own version.
    """

    schema: Document  # the structural schema of this version
    # Returns a copy of a document without the fields that are not in the schema, and appends an error in the wording of
    # strict decoding for each to the list. Raises ValueError if the metadata has wrong types.
    # The last argument is `keeps_nulls` of `pruning.prune`.
    prune: Callable[[Document, list[str], bool], Document]
    # Converts stored documents to this version, pruned and defaulted. May call a webhook: raises StatusError.
    read: Callable[[Sequence[Document]], Awaitable[list[Document]]]
    show: Callable[[Sequence[bytes]], Awaitable[list[bytes]]]  # the same for JSON with resourceVersion
    convert: Callable[[Document], Awaitable[Document]]  # to this version during admission, which keeps nulls
    write: Callable[[Document], Awaitable[Document]]  # converts a document of this version to the storage version
    stored_api_version: str  # the version that `write` returns
    # Validates a document, given the old one (None for a new object) and the errors in its metadata. Both documents are
    # in this version.
    validate: Callable[[Document, Document | None, Sequence[Cause]], Awaitable[list[Cause]]]
    # The same for a write of the subresource status, in which the schema applies only to the status.
    validate_status: Callable[[Document, Document, Sequence[Cause]], Awaitable[list[Cause]]]
    # The values of `field_names` for field selectors, from a document of this version.
    fields: Callable[[Document], dict[str, str]] = _no_selectable_fields
    scale: Document | None = None  # the field paths of the subresource scale
    list_kind: str = ""
    deprecation: str = ""  # the deprecation warning of this version
    definition_uid: str = ""
