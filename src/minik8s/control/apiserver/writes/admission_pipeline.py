"""Takes an object from its defaults to the store, in upstream's order.

    mutating admission → preparation → validation → validating admission → resource quotas

So a mutating webhook sees what the client has sent, with defaults, and a validating one sees what will be stored.
Called by `pipeline` for every write, and by `virtual_resources` for objects that are not stored.
"""

import contextlib
import random
from collections.abc import AsyncIterator, Iterable, Sequence
from functools import partial
from typing import Any

from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.documents import Document
from minik8s.api.fault_injection.request_filter import add_dropped_fields_annotation
from minik8s.control.apiserver import version_conversion
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.admission.namespace_lifecycle import NamespaceLifecycle, guard_by_namespace
from minik8s.control.apiserver.admission.resource_quota import ResourceQuota
from minik8s.control.apiserver.bodies.background_processing import run_in_thread_if_large
from minik8s.control.apiserver.fields import managed_fields
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionReader
from minik8s.control.apiserver.request.subresource_views import OBJECT, SubresourceView
from minik8s.control.apiserver.request.users import SERVER
from minik8s.control.apiserver.request.warnings import Warnings
from minik8s.control.apiserver.request.write_call import WriteCall
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.storage import null_lists
from minik8s.control.apiserver.storage.transactions import RelatedObjectWrite
from minik8s.control.apiserver.writes import metadata, preparation, validation
from minik8s.control.apiserver.writes.definition_guard import guard_by_definition
from minik8s.kit.time.clock import Clock, clock_without_offset, timestamp

_INVALID_MANAGED_FIELDS = (
    ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated mutating "
    "admission controller; please fix your requests: its entries are missing or malformed"
)
_NO_PLUGINS = AdmissionChain(())


class AdmissionPipeline:
    """Runs admission plugins, preparation, validation and quota checks for the writes of one API server."""

    def __init__(
        self,
        chain: AdmissionChain,
        reader: AdmissionReader,
        *,
        clock: Clock,
        rng: random.Random,
        quota: ResourceQuota | None = None,
    ) -> None:
        self._chain = chain
        self._reader = reader
        self._clock = clock
        self._rng = rng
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
        """Makes `document` ready for the store, in place. Raises StatusError Forbidden, Invalid, Conflict, …

        Returns the attributes, which have the warnings and the guards for the commit. `warnings` are sent to the
        client, even if the write fails. `size_bytes` is the approximate size of the document. `taken_values` are
        unique values that preparation must not pick.
        """
        name = document["metadata"].get("name", "")
        attributes = self._admission_attributes(call, name, old, view)
        generate_name = document["metadata"].get("generateName", "")
        attributes = replace(attributes, generate_name=generate_name, size_bytes=size_bytes, taken_values=taken_values)
        attributes.warnings.add(warnings)
        add_dropped_fields_annotation(call.request.annotations, attributes.warnings)
        plugins = _NO_PLUGINS if call.is_admitted else self._chain

        with attributes.attach_warnings_to_errors():
            await self._mutate(plugins, document, attributes)
            if old is None:
                attributes = await self._prepare_create(call, document, attributes)
            else:
                await self._prepare_update(call, document, old, attributes)
            await self._validate(plugins, document, attributes)
            await plugins.validate(document, attributes)
        document.update(null_lists.as_read(document))
        return attributes

    async def _mutate(self, plugins: AdmissionChain, document: Document, attributes: AdmissionAttributes) -> None:
        if attributes.old is None and attributes.resource.custom:
            await guard_by_definition(attributes)
        entries = document["metadata"].get("managedFields")
        await plugins.mutate(document, attributes)
        if document["metadata"].get("managedFields") != entries:
            _restore_invalid_managed_fields(document, entries, attributes)
        if warning := metadata.drop_repeated_owners(document, when=metadata.AFTER_ADMISSION):
            attributes.warn(warning)
        metadata.drop_empty_fields(document)

    async def _prepare_create(
        self, call: WriteCall, document: Document, attributes: AdmissionAttributes
    ) -> AdmissionAttributes:
        """Prepares a new object. Returns the attributes with its name, which the later steps see."""
        is_name_generated = not document["metadata"].get("name")
        prepare = partial(preparation.prepare_create, call, document, timestamp(self._clock), self._rng)
        warnings = await run_in_thread_if_large(call.resource, attributes.size_bytes, prepare)
        attributes.warnings.add(warnings)
        name = attributes.name or document["metadata"].get("name", "")
        attributes = replace(attributes, name=name, is_name_generated=is_name_generated)
        await self._chain.prepare(document, attributes)
        return attributes

    async def _prepare_update(
        self, call: WriteCall, document: Document, old: Document, attributes: AdmissionAttributes
    ) -> None:
        resource = call.resource
        prepare = partial(preparation.prepare_update, call, document, old, timestamp(self._clock))
        await run_in_thread_if_large(resource, attributes.size_bytes, prepare)
        await self._chain.prepare(document, attributes)
        as_read = null_lists.as_read(document)  # Sending [] for null is no change.
        if resource.increments_generation and attributes.subresource != "binding":  # as upstream
            metadata.bump_generation(resource, as_read, old)
        managed_fields.keep_times_if_unchanged(as_read, old)

    async def _validate(self, plugins: AdmissionChain, document: Document, attributes: AdmissionAttributes) -> None:
        resource = attributes.resource
        causes = await validation.validation_errors(document, attributes)
        if not causes and attributes.old and attributes.subresource == "status":
            causes = resource.validate_status_times(document, attributes.old, clock_without_offset(self._clock).now_s())
        if causes:
            forbidden_fields = await plugins.permission_errors(document, attributes)
            name = document["metadata"].get("name", "")
            raise errors.invalid(resource.kind, resource.group, name, forbidden_fields + causes)
        add_warnings = partial(validation.add_warnings, document, attributes)
        await run_in_thread_if_large(resource, attributes.size_bytes, add_warnings)

    @contextlib.asynccontextmanager
    async def admit_virtual(
        self, call: WriteCall, document: Document, warnings: Iterable[str], kind: Resource | None = None
    ) -> AsyncIterator[Warnings]:
        """Runs admission for an object that is not stored: mutation before the block, and validation after it.

        The block checks the object. It gets the warnings for the client. `kind` is that of a subresource.
        Raises StatusError Forbidden, …
        """
        if kind:
            view = SubresourceView(resource=kind)
        else:
            view = version_conversion.view_in_version(call.requested_resource, OBJECT)
        name = call.request.name or document["metadata"].get("name", "")
        attributes = self._admission_attributes(call, name, None, view)
        attributes.warnings.add(warnings)
        with attributes.attach_warnings_to_errors():
            await self._chain.mutate(document, attributes)
            yield attributes.warnings
            await self._chain.validate(document, attributes)

    async def renew_guards(self, admitted: AdmissionAttributes) -> None:
        """Checks the namespace and the definition of a new object again, after one of them may have changed.

        Raises StatusError if it may not be created any more.
        """
        if not admitted.revision_guards:
            return
        admitted.revision_guards.clear()
        with admitted.attach_warnings_to_errors():
            if admitted.resource.custom:
                await guard_by_definition(admitted)
            if any(isinstance(plugin, NamespaceLifecycle) for plugin in self._chain.plugins):
                await guard_by_namespace(admitted)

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
        self, call: WriteCall, name: str, old: Document | None, view: SubresourceView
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
            uid=call.user.uid,
            extra=call.user.extra,
            old=old,
            dry_run=call.is_dry_run,
            reader=self._reader,
            request=request,
            delete_options=call.delete_options,
            asked=call.asked,
            view=view,
            is_in_collection=call.is_in_collection,
            is_from_server=call.user is SERVER,
        )


def _restore_invalid_managed_fields(document: Document, entries: Any, attributes: AdmissionAttributes) -> None:
    """Puts back `entries` if mutating admission has damaged the managedFields. As upstream, it may remove them."""
    if managed_fields.parse_entries(document["metadata"].get("managedFields")):
        return
    if document["metadata"].pop("managedFields", None) in (None, []):
        return
    if entries:
        document["metadata"]["managedFields"] = entries
    attributes.warn(_INVALID_MANAGED_FIELDS)
