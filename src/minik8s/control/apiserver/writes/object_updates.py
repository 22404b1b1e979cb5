"""Computes the new content of an object for a replacement, the four types of patches, or a binding. Pure.

Called by `pipeline`. If the object has changed meanwhile, the change is computed again from its new state.
managedFields are passed separately from the object.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.documents import Document
from minik8s.api.request import JSON_PATCH
from minik8s.control.apiserver.bodies import decoding, patch
from minik8s.control.apiserver.fields import ownership
from minik8s.control.apiserver.fields.managed_fields import Entry
from minik8s.control.apiserver.request.subresource_views import SubresourceView
from minik8s.control.apiserver.request.write_call import WriteCall
from minik8s.control.apiserver.resources.scale import SCALES, scale_to_apply_config
from minik8s.control.apiserver.writes import metadata
from minik8s.control.apiserver.writes.guaranteed_update import DocumentCopyPerAttempt
from minik8s.control.apiserver.writes.subresources import PodBinding, bind_pod_to_node
from minik8s.kit.data.json_tree import deep_copy


class ChangedObject(msgspec.Struct, frozen=True):
    """The result of a change: the new object, its managedFields, and warnings.

    It may share unchanged parts with the old object.
    """

    document: Document
    warnings: list[str]
    managed_fields: Any = None  # the managedFields of the client's document, or of the apply
    is_applied: bool = False


# Computes the changed object from an object and its managedFields entries, without modifying them.
Change = Callable[[Document, list[Entry]], ChangedObject]


def object_to_create(call: WriteCall, view: SubresourceView, *, is_replacement: bool = False) -> ChangedObject:
    """Returns the object for a POST, or for a PUT that creates it. Raises StatusError BadRequest, Conflict, …"""
    sent = _decode_request_object(call, view)
    new = view.write({}, sent.document)
    if is_replacement and (uid := new["metadata"].get("uid")):
        raise metadata.uid_mismatch_error(call.resource, call.request.name, uid)
    return replace(sent, document=new)


def make_replace_change(call: WriteCall, view: SubresourceView) -> Change:
    """Returns the change for a PUT. Both raise StatusError BadRequest, Invalid, UnsupportedMediaType."""
    view_resource = view.resource or call.resource
    sent: DocumentCopyPerAttempt[ChangedObject] | None  # None if only the stored object can make the body valid
    try:
        sent = DocumentCopyPerAttempt(partial(_decode_request_object, call, view))
    except errors.StatusError as error:
        if not decoding.depends_on_stored_object(error):
            raise
        sent = None  # Each attempt decodes it, with the stored object at hand.

    def change(old: Document, entries: list[Entry]) -> ChangedObject:
        changed = sent.take() if sent else _decode_request_object(call, view, _as_read(view, old, entries))
        if call.request.subresource:  # After `view.write`, the object has the stored resourceVersion.
            metadata.require_resource_version(view_resource, changed.document)
        return replace(changed, document=view.write(old, changed.document))

    return change


def _as_read(view: SubresourceView, old: Document, entries: list[Entry]) -> Document:
    """Returns the stored object as the client gets it. The decoder lets a write keep its values."""
    return view.read(old | {"metadata": old["metadata"] | {"managedFields": entries}})


def _decode_request_object(call: WriteCall, view: SubresourceView, stored: Document | None = None) -> ChangedObject:
    """Returns the object in the request, with its managedFields separately."""
    request = call.request
    view_resource = view.resource or call.resource
    document, warnings = decoding.decode_body(
        request.body, request.content_type, view_resource, call.field_validation, stored=stored
    )
    metadata.check_name_and_namespace(call.resource, document, namespace=request.namespace, name=request.name)
    if warning := metadata.drop_repeated_owners(document):
        warnings = [*warnings, warning]
    sent_fields = document["metadata"].pop("managedFields", None)
    if sent_fields is None and b"managedFields" in request.body:
        sent = decoding.parse_body_unchecked(request.body, request.content_type, view_resource.kind)
        sent_fields = [] if _clears_managed_fields(sent) else None
    return ChangedObject(document, warnings, sent_fields)


def _clears_managed_fields(sent: Document) -> bool:
    """Whether an unchecked document has an empty list of managedFields. Decoding drops that, as any empty list."""
    object_meta = sent.get("metadata")
    return isinstance(object_meta, dict) and object_meta.get("managedFields") == []


def make_patch_change(call: WriteCall, view: SubresourceView) -> Change:
    """Returns the change for a PATCH that is not an apply. Both raise StatusError BadRequest, UnsupportedMediaType."""
    request = call.request
    view_resource = view.resource or call.resource
    parsed_patch = patch.parse(request, call.resource)
    refuse = patch.invalid_result_error_factory(parsed_patch)
    # Keys in JSON may contain escapes, so this check is conservative.
    mentions_managed_fields = b"managedFields" in request.body or b"\\u" in request.body
    # A JSON patch can create nulls implicitly: an operation without a value, or a copy of a missing field.
    has_nulls = b"null" in request.body or parsed_patch.kind == JSON_PATCH

    def change(old: Document, entries: list[Entry]) -> ChangedObject:
        patchable = view.copy_patchable_fields(old, parsed_patch.tree)
        if mentions_managed_fields and entries and view.resource is not SCALES:
            patchable["metadata"]["managedFields"] = deep_copy(entries)
        patched = patch.apply(patchable, parsed_patch, view_resource.model)
        stored = _as_read(view, old, entries)
        if parsed_patch.kind == JSON_PATCH:  # The result of a merge is no deeper than the object or the patch.
            decoding.check_depth(patched, stored)
        clears_managed_fields = mentions_managed_fields and _clears_managed_fields(patched)
        may_have_nulls = has_nulls or None in patched.values()  # Events have null times.
        checked, warnings = decoding.check_document_in_place(
            patched,
            view_resource,
            call.field_validation,
            has_nulls=may_have_nulls,
            faults=parsed_patch.errors,
            refuse=refuse,
            stored=stored,
        )
        metadata.check_name_and_namespace(call.resource, checked, namespace=request.namespace, name=request.name)
        if warning := metadata.drop_repeated_owners(checked, when=metadata.AFTER_ADMISSION):  # upstream's words
            warnings = [*warnings, warning]
        managed_fields = checked["metadata"].pop("managedFields", [] if clears_managed_fields else None)
        return ChangedObject(view.write(old, checked), warnings, managed_fields)

    return change


class ServerSideApplyChange:
    """The change for a server-side apply, which may also create the object."""

    def __init__(self, call: WriteCall, view: SubresourceView, now: str) -> None:
        """Raises StatusError BadRequest."""
        self._call = call
        self._view = view
        self._now = now
        request = call.request
        view_resource = view.resource or call.resource
        self._config, self._warnings = patch.parse_apply_configuration(request, view_resource, call.field_validation)
        if view.resource is SCALES:
            self._config = scale_to_apply_config(call.requested_resource, self._config, view.write)

    def __call__(self, old: Document | None, entries: list[Entry]) -> ChangedObject:
        """Returns the object after the apply. Raises StatusError BadRequest, Conflict."""
        call = self._call
        view = self._view
        request = call.request
        view_resource = view.resource or call.resource
        is_scale = view.resource is SCALES
        if old is None:
            self._reject_stale_uid()
        live = old if old is None or is_scale else view.read(old)
        applied, managed_fields = ownership.run_server_side_apply(
            call.resource,
            call.requested_resource,
            request,
            live,
            entries,
            self._config,
            self._now,
            versions=call.versions,
        )
        if is_scale:
            applied = view.read(applied)
        checked, warnings = decoding.check_document_in_place(
            deep_copy(applied), view_resource, call.field_validation, stored=live
        )
        metadata.check_name_and_namespace(call.resource, checked, namespace=request.namespace, name=request.name)
        new = view.write(old or {}, checked)
        return ChangedObject(new, [*self._warnings, *warnings], managed_fields, is_applied=True)

    def _reject_stale_uid(self) -> None:
        """Raises StatusError Conflict if the configuration has the uid of an object that does not exist any more."""
        if uid := self._config["metadata"].get("uid"):
            raise metadata.uid_mismatch_error(self._call.resource, self._call.request.name, uid)


def make_binding_change(call: WriteCall, now: str) -> Change:
    """Returns the change for a POST to pods/binding.

    Raises StatusError BadRequest; the change, Conflict if already bound.
    """
    try:
        pod_binding = msgspec.json.decode(call.request.body, type=PodBinding)
    except msgspec.DecodeError as error:
        raise errors.bad_request(f"the object provided is unrecognized (must be of type Binding): {error}") from None
    if pod_binding.metadata.name != call.request.name:
        raise errors.bad_request("name in URL does not match name in Binding object")
    return lambda old, _: ChangedObject(bind_pod_to_node(old, pod_binding, now), [])
