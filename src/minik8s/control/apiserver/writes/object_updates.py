"""Computes the new content of an object for a replacement, the four types of patches, or a binding. Pure.

Each `make_…_change` parses a request once, and returns a `Change`: a function from the stored object to the new one.
`pipeline` calls it, and calls it again with the newer state if another client has written the object meanwhile.

The managedFields are passed beside the object, because the server computes them from the difference that a write makes.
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
from minik8s.control.apiserver.bodies.background_processing import expanded_size_bytes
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
    # The managedFields that an apply has computed, or that the client has sent: None for none, [] to clear them.
    managed_fields: Any = None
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
    """Returns the change for a PUT.

    This function and the change raise StatusError BadRequest, Invalid or UnsupportedMediaType.
    """
    view_resource = view.resource or call.resource
    copies = _decode_in_advance(call, view)

    def change(old: Document, entries: list[Entry]) -> ChangedObject:
        if copies:
            changed = copies.take()
        else:
            changed = _decode_request_object(call, view, stored=_as_client_reads(view, old, entries))
        if call.request.subresource:  # After `view.write`, the object has the stored resourceVersion.
            metadata.require_resource_version(view_resource, changed.document)
        return replace(changed, document=view.write(old, changed.document))

    return change


def make_patch_change(call: WriteCall, view: SubresourceView) -> Change:
    """Returns the change for a JSON patch, a merge patch or a strategic merge patch.

    This function and the change raise StatusError BadRequest or UnsupportedMediaType.
    """
    return _PatchChange(call, view)


class _PatchChange:
    """The change for a patch: it patches a copy of the stored object, and checks the result like a request's body."""

    def __init__(self, call: WriteCall, view: SubresourceView) -> None:
        self._call = call
        self._view = view
        self._view_resource = view.resource or call.resource
        self._patch = patch.parse(call.request, call.resource)
        decoding.check_container_count(self._patch.tree, call.resource, len(call.request.body))
        self._make_error = patch.invalid_result_error_factory(self._patch)
        # Most patches have neither managedFields nor nulls, and a search of their text saves the work for both.
        body = call.request.body
        self._may_touch_managed_fields = b"managedFields" in body or b"\\u" in body  # A key may contain escapes.
        # A JSON patch can create nulls implicitly: an operation without a value, or a copy of a missing field.
        self._may_add_nulls = b"null" in body or self._patch.kind == JSON_PATCH

    def __call__(self, old: Document, entries: list[Entry]) -> ChangedObject:
        patched = self._patch_copy(old, entries)
        decoding.check_container_count(patched, self._call.resource, expanded_size_bytes(self._call.request))
        clears_managed_fields = self._may_touch_managed_fields and _clears_managed_fields(patched)
        checked, warnings = self._check_result(patched, stored=_as_client_reads(self._view, old, entries))
        managed_fields = checked["metadata"].pop("managedFields", [] if clears_managed_fields else None)
        new = self._view.write(old, checked)
        return ChangedObject(new, warnings, managed_fields)

    def _patch_copy(self, old: Document, entries: list[Entry]) -> Document:
        patchable = self._view.copy_patchable_fields(old, self._patch.tree)
        if self._may_touch_managed_fields and entries and self._view.resource is not SCALES:
            patchable["metadata"]["managedFields"] = deep_copy(entries)
        return patch.apply(patchable, self._patch, self._view_resource.model)

    def _check_result(self, patched: Document, *, stored: Document) -> tuple[Document, list[str]]:
        """Returns the patched object as its schema allows it, and the warnings for the client."""
        call = self._call
        request = call.request
        if self._patch.kind == JSON_PATCH:  # The result of a merge is no deeper than the object or the patch.
            decoding.check_depth(patched, stored)
        may_have_nulls = self._may_add_nulls or None in patched.values()  # Events have null times.
        checked, warnings = decoding.check_document_in_place(
            patched,
            self._view_resource,
            call.field_validation,
            has_nulls=may_have_nulls,
            faults=self._patch.errors,
            refuse=self._make_error,
            stored=stored,
        )
        metadata.check_name_and_namespace(call.resource, checked, namespace=request.namespace, name=request.name)
        # For a patch, upstream's warning says that the owners were repeated after admission.
        if warning := metadata.drop_repeated_owners(checked, when=metadata.AFTER_ADMISSION):
            warnings = [*warnings, warning]
        return checked, warnings


class ServerSideApplyChange:
    """The change for a server-side apply, which may also create the object."""

    def __init__(self, call: WriteCall, view: SubresourceView, now: str) -> None:
        """Parses the applied configuration. Raises StatusError BadRequest."""
        self._call = call
        self._view = view
        self._now = now
        request = call.request
        view_resource = view.resource or call.resource
        self._config, self._warnings = patch.parse_apply_configuration(request, view_resource, call.field_validation)
        decoding.check_container_count(self._config, call.resource, expanded_size_bytes(request))
        if view.resource is SCALES:
            # Only the replicas reach the object. So a trial apply to an empty Scale checks the other names and types.
            ownership.run_server_side_apply(SCALES, SCALES, request, None, [], self._config, now)
            self._config = scale_to_apply_config(call.requested_resource, self._config, view.write)

    def __call__(self, old: Document | None, entries: list[Entry]) -> ChangedObject:
        """Returns the object after the apply. Raises StatusError BadRequest, Conflict."""
        call = self._call
        view = self._view
        request = call.request
        view_resource = view.resource or call.resource
        is_scale = view.resource is SCALES
        live = old
        if old is None:
            self._reject_stale_uid()
        elif not is_scale:  # A Scale is applied to the whole object, which records the owner of its replicas.
            live = view.read(old)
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
            deep_copy(applied), view_resource, call.field_validation, stored=live, keeps_nulls=True
        )
        metadata.check_name_and_namespace(call.resource, checked, namespace=request.namespace, name=request.name)
        new = view.write(old or {}, checked)
        return ChangedObject(new, [*self._warnings, *warnings], managed_fields, is_applied=True)

    def _reject_stale_uid(self) -> None:
        """Raises StatusError Conflict if the configuration has the uid of an object that does not exist any more."""
        if uid := self._config["metadata"].get("uid"):
            raise metadata.uid_mismatch_error(self._call.resource, self._call.request.name, uid)


def make_binding_change(call: WriteCall, now: str) -> Change:
    """Returns the change for a POST to pods/binding. Raises StatusError BadRequest.

    The change raises StatusError Conflict if the pod already has a node.
    """
    try:
        pod_binding = msgspec.json.decode(call.request.body, type=PodBinding)
    except msgspec.DecodeError as error:
        raise errors.bad_request(f"the object provided is unrecognized (must be of type Binding): {error}") from None
    if pod_binding.metadata.name != call.request.name:
        raise errors.bad_request("name in URL does not match name in Binding object")

    def change(old: Document, entries: list[Entry]) -> ChangedObject:
        return ChangedObject(bind_pod_to_node(old, pod_binding, now), warnings=[])

    return change


def _decode_in_advance(call: WriteCall, view: SubresourceView) -> DocumentCopyPerAttempt[ChangedObject] | None:
    """Decodes the body of a PUT, so that a bad one is refused before the store is read.

    Returns None if only the stored object can make the body valid. Each attempt then has to decode it.
    """
    try:
        return DocumentCopyPerAttempt(partial(_decode_request_object, call, view))
    except errors.StatusError as error:
        if not decoding.depends_on_stored_object(error):
            raise
        return None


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


def _as_client_reads(view: SubresourceView, old: Document, entries: list[Entry]) -> Document:
    """Returns the stored object as a client reads it. The decoder accepts values that are unchanged from it."""
    return view.read(old | {"metadata": old["metadata"] | {"managedFields": entries}})


def _clears_managed_fields(sent: Document) -> bool:
    """Whether an unchecked document has an empty list of managedFields. Decoding drops that, as any empty list."""
    object_meta = sent.get("metadata")
    return isinstance(object_meta, dict) and object_meta.get("managedFields") == []
