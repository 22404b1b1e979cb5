"""Runs admission and validation for a write: admission plugins, the validation of the kind, and resource quotas.

Called by `pipeline` for every write, and by `virtual_resources` for objects that are not stored.
"""

import contextlib
from collections.abc import AsyncIterator, Iterable, Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.fault_injection.request_filter import add_dropped_fields_annotation
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.validation_causes import validate_until_cause_limit
from minik8s.control.apiserver import version_conversion
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.admission.namespace_lifecycle import NamespaceLifecycle, guard_by_namespace
from minik8s.control.apiserver.admission.resource_quota import ResourceQuota
from minik8s.control.apiserver.bodies.background_processing import run_in_thread_if_large
from minik8s.control.apiserver.bodies.normalization import canonicalize
from minik8s.control.apiserver.fields import managed_fields
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionReader
from minik8s.control.apiserver.request.subresource_views import OBJECT, SubresourceView
from minik8s.control.apiserver.request.users import SERVER
from minik8s.control.apiserver.request.warnings import Warnings
from minik8s.control.apiserver.request.write_call import WriteCall
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.storage.registry import RelatedObjectWrite
from minik8s.control.apiserver.writes import metadata
from minik8s.control.apiserver.writes.definition_guard import guard_by_definition
from minik8s.kit.data.json_tree import deep_copy

_INVALID_MANAGED_FIELDS = (
    ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated mutating "
    "admission controller; please fix your requests: its entries are missing or malformed"
)


def can_skip_validation(resource: Resource, document: Document, old: Document | None) -> bool:
    """Whether validation can be skipped, because only the status has changed."""
    return old is not None and resource.validates_only_spec and document.get("spec") == old.get("spec")


def _complete_after_admission(resource: Resource, document: Document) -> Sequence[str]:
    """Completes a new object after admission. Returns warnings for the client."""
    resource.prepare_create(document)  # Again: the QoS class depends on the changed spec.
    return resource.settle(document)


def _undo_forbidden_mutations(
    call: WriteCall, document: Document, unmutated: Document, old: Document | None, view: SubresourceView
) -> list[str]:
    """Holds the result of webhooks and policies to the rules for a client. `unmutated` is what they got.

    As upstream's BeforeCreate and BeforeUpdate, which run after mutation. Returns warnings. Raises StatusError.
    """
    resource, request = call.resource, call.request
    document.update(apiVersion=unmutated["apiVersion"], kind=unmutated["kind"])
    name = request.name if old is None else ""
    metadata.check_name_and_namespace(resource, document, namespace=request.namespace, name=name)
    warning = metadata.drop_repeated_owners(document, when=metadata.AFTER_ADMISSION)
    if old is None:
        metadata.copy_server_owned_metadata(document, unmutated)
        return [warning] if warning else []
    metadata.check_name_is_unchanged(resource, document, old)
    if request.subresource:
        _keep_changes_of_subresource(document, old, view)
    metadata.keep_immutable_metadata(resource, document, old, is_patch=True)
    if not request.subresource:
        resource.prepare_update(document, old)
    elif request.subresource == "status":
        resource.prepare_status(document, old)
    return [warning] if warning else []


def _keep_changes_of_subresource(document: Document, old: Document, view: SubresourceView) -> None:
    """Resets everything that a write of this subresource cannot change, except for the managedFields."""
    entries = document["metadata"].get("managedFields")
    allowed = deep_copy(view.write(old, view.read(document)))
    allowed["metadata"].pop("managedFields", None)
    if entries:
        allowed["metadata"]["managedFields"] = entries
    document.clear()
    document.update(allowed)


def _validate_document(call: WriteCall, document: Document, old: Document | None, view: SubresourceView) -> list[Cause]:
    """Returns the errors in a document; for a custom object, only those in its metadata."""
    causes = validate_until_cause_limit(partial(metadata.metadata_errors, call.resource, document, old))
    if not call.resource.custom and (
        kind_causes := validate_until_cause_limit(partial(_builtin_kind_errors, call, document, old, view))
    ):
        if old:
            normalized_old = _normalize_stored_object(old, call.resource)
            kind_causes = validate_until_cause_limit(
                partial(_builtin_kind_errors, call, document, normalized_old, view)
            )
        causes += kind_causes
    return causes


def _builtin_kind_errors(
    call: WriteCall, document: Document, old: Document | None, view: SubresourceView
) -> list[Cause]:
    """Returns the errors that the validation of a built-in kind finds."""
    if old is not None and call.resource.validate_status and call.request.subresource == "status":
        return call.resource.validate_status(document, old)
    if old is not None and call.request.subresource == "binding" and _is_plain_binding(document, old):
        return []
    requested = call.requested_resource  # Some versions are stricter than the stored one.
    causes = [] if can_skip_validation(call.resource, document, old) else requested.validate(document)
    if old is None:
        return causes + requested.validate_create(document)
    if call.request.subresource == "binding":  # A binding may change immutable fields.
        return causes
    return causes + (view.validate_update or requested.validate_update)(document, old)


def _is_plain_binding(pod: Document, old: Document) -> bool:
    """Whether a binding sets a valid node name, and nothing else that the validation of pods looks at."""
    has_same_annotations = pod["metadata"].get("annotations") == old["metadata"].get("annotations")
    return has_same_annotations and not dns_subdomain_errors(pod["spec"]["nodeName"])


def _normalize_stored_object(old: Document, resource: Resource) -> Document:
    """Returns an object as it would be stored by this release.

    The first release stored empty values (`nodeSelector: {}`), and had fewer defaults. When a write corrects this, that
    must not count as a change of an immutable field: otherwise such a pod could never lose a finalizer.
    """
    document = deep_copy(old)
    canonicalize(document, resource.model, is_complete=True)
    resource.default(document)
    return document


def _collect_warnings(
    call: WriteCall, document: Document, old: Document | None, attributes: AdmissionAttributes
) -> None:
    """Collects the warnings for an accepted object."""
    if not call.request.subresource:
        attributes.warnings.add(call.resource.warn(document, old))
    elif call.request.subresource == "status":
        attributes.warnings.add(call.resource.warn_status(document, old))


class AdmissionPipeline:
    """Runs admission plugins, validation and quota checks for the writes of one API server."""

    def __init__(self, chain: AdmissionChain, reader: AdmissionReader, *, quota: ResourceQuota | None = None) -> None:
        self._chain = chain
        self._reader = reader
        self._quota = quota

    async def admit(
        self,
        call: WriteCall,
        document: Document,
        old: Document | None,
        view: SubresourceView,
        warnings: Iterable[str] = (),
        *,
        size_bytes: int = 0,
        taken_values: frozenset[str] = frozenset(),
    ) -> AdmissionAttributes:
        """Runs admission and validation.

        Returns the attributes, with warnings. Raises StatusError Forbidden, Invalid, … `warnings` are sent to the
        client, even if the write fails. `size_bytes` is the approximate size of the document. `taken_values` are
        unique values that admission must not pick.
        """
        attributes = self._admission_attributes(call, document["metadata"].get("name", ""), old, view, size_bytes)
        if taken_values:
            attributes = replace(attributes, taken_values=taken_values)
        attributes.warnings.add(warnings)
        add_dropped_fields_annotation(call.request.annotations, attributes.warnings)
        resource = call.resource
        with attributes.attach_warnings_to_errors():
            if old is None and resource.custom:
                await guard_by_definition(attributes)
            if not call.is_admitted:
                await self._mutate(call, document, attributes)
            if old is None:
                attributes.warnings.add(
                    await run_in_thread_if_large(
                        resource, size_bytes, partial(_complete_after_admission, resource, document)
                    )
                )
            else:
                resource.settle_update(document, old)
            causes = await run_in_thread_if_large(
                resource, size_bytes, partial(_validate_document, call, document, old, view)
            )
            if resource.custom and old is not None and call.request.subresource == "status":
                causes += await resource.custom.validate_status(document, old, causes)
            elif resource.custom:
                causes += await resource.custom.validate(document, old, causes)
            if causes:
                if not call.is_admitted:
                    causes = await self._chain.permission_errors(document, attributes) + causes
                raise errors.invalid(resource.kind, resource.group, document["metadata"].get("name", ""), causes)
            await run_in_thread_if_large(
                resource, size_bytes, partial(_collect_warnings, call, document, old, attributes)
            )
            if not call.is_admitted:
                await self._chain.validate(document, attributes)
        return attributes

    @contextlib.asynccontextmanager
    async def admit_virtual(
        self, call: WriteCall, document: Document, warnings: Iterable[str], kind: Resource | None = None
    ) -> AsyncIterator[Warnings]:
        """Runs admission for an object that is not stored: mutation before the block, and validation after it.

        The block checks the object. It gets the warnings for the client. `kind` is that of a subresource.
        Raises StatusError Forbidden, …
        """
        view = (
            SubresourceView(resource=kind)
            if kind
            else version_conversion.view_in_version(call.requested_resource, OBJECT)
        )
        name = call.request.name or document["metadata"].get("name", "")
        attributes = self._admission_attributes(call, name, None, view)
        attributes.warnings.add(warnings)
        with attributes.attach_warnings_to_errors():
            await self._chain.mutate(document, attributes)
            yield attributes.warnings
            await self._chain.validate(document, attributes)

    async def _mutate(self, call: WriteCall, document: Document, attributes: AdmissionAttributes) -> None:
        unmutated = dict(document)
        entries = document["metadata"].get("managedFields")
        await self._chain.mutate(document, attributes)
        if document["metadata"].get("managedFields") != entries:
            self._restore_managed_fields(document, entries, attributes)
        # Built-in plugins edit the document in place. Webhooks and policies replace its parts by copies.
        if document["metadata"] is not unmutated["metadata"]:
            undo = partial(_undo_forbidden_mutations, call, document, unmutated, attributes.old, attributes.view)
            attributes.warnings.add(await run_in_thread_if_large(call.resource, attributes.size_bytes, undo))
        metadata.drop_empty_fields(document)

    async def renew_guards(self, admitted: AdmissionAttributes) -> None:
        """Checks the namespace and the definition of a new object again, after one of them may have changed.

        Raises StatusError if it may not be created any more.
        """
        if not admitted.upon:
            return
        admitted.upon.clear()
        with admitted.attach_warnings_to_errors():
            if admitted.resource.custom:
                await guard_by_definition(admitted)
            if any(isinstance(plugin, NamespaceLifecycle) for plugin in self._chain.plugins):
                await guard_by_namespace(admitted)

    def _restore_managed_fields(self, document: Document, entries: Any, attributes: AdmissionAttributes) -> None:
        """Restores managedFields that an admission plugin removed."""
        if not managed_fields.parse_entries(document["metadata"].get("managedFields")):
            document["metadata"].pop("managedFields", None)
            if entries:
                document["metadata"]["managedFields"] = entries
            attributes.warn(_INVALID_MANAGED_FIELDS)

    def charge_quota(
        self, document: Document, admitted: AdmissionAttributes
    ) -> contextlib.AbstractAsyncContextManager[Sequence[RelatedObjectWrite]]:
        """A context in which the write is charged to resource quotas.

        Raises StatusError Forbidden if a quota is exceeded.
        """
        return contextlib.nullcontext(()) if self._quota is None else self._quota.reserve_quota(document, admitted)

    async def admit_without_validation(
        self, call: WriteCall, document: Document, old: Document | None = None
    ) -> list[str]:
        """Runs admission without validation. Returns warnings for the client. Raises StatusError Forbidden, …

        For requests without an object to validate: connections to pods, and deletions, whose document is empty.
        """
        view = version_conversion.view_in_version(call.requested_resource, OBJECT)
        attributes = self._admission_attributes(call, call.request.name, old, view)
        with attributes.attach_warnings_to_errors():
            await self._chain.mutate(document, attributes)
            await self._chain.validate(document, attributes)
        return list(attributes.warnings)

    def _admission_attributes(
        self, call: WriteCall, name: str, old: Document | None, view: SubresourceView, size_bytes: int = 0
    ) -> AdmissionAttributes:
        request = call.request
        return AdmissionAttributes(
            verb=request.verb,
            resource=call.resource,
            namespace=request.namespace,
            name=name,
            subresource=request.subresource,
            user_name=call.user.name,
            groups=call.user.groups,
            uid=getattr(call.user, "uid", ""),
            extra=getattr(call.user, "extra", None) or {},
            old=old,
            dry_run=call.is_dry_run,
            reader=self._reader,
            request=request,
            delete_options=call.delete_options,
            asked=call.asked,
            view=view,
            size_bytes=size_bytes,
            is_in_collection=call.is_in_collection,
            is_from_server=call.user is SERVER,
        )
