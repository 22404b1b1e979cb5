"""Runs admission and validation for a write: admission plugins, the validation of the kind, and resource quotas.

Called by `pipeline` for every write, and by `virtual_resources/eviction`.
"""

import contextlib
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from minik8s.api import errors
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import stop_when_full
from minik8s.control.apiserver import version_conversion
from minik8s.control.apiserver.admission.chain import AdmissionChain
from minik8s.control.apiserver.admission.resource_quota import ResourceQuota
from minik8s.control.apiserver.bodies.background_processing import offload
from minik8s.control.apiserver.bodies.canonical import canonicalize
from minik8s.control.apiserver.fields import managed_fields
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionReader
from minik8s.control.apiserver.request.call import WriteCall
from minik8s.control.apiserver.request.subresource_views import OBJECT, SubresourceView
from minik8s.control.apiserver.resource import Document, Resource
from minik8s.control.apiserver.storage.registry import Rewrite
from minik8s.control.apiserver.writes import metadata
from minik8s.kit.data.tree import copied

_SPOILT = (
    ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated mutating "
    "admission controller; please fix your requests"
)


SPEC_ALONE = frozenset(
    (
        "DaemonSet",
        "Deployment",
        "MutatingAdmissionPolicy",
        "Pod",
        "ReplicaSet",
        "StatefulSet",
        "ValidatingAdmissionPolicy",
    )
)
"""Kinds whose validation depends only on the spec."""


def is_judged(resource: Resource, document: Document, old: Document | None) -> bool:
    """Whether validation can be skipped, because only the status has changed."""
    return old is not None and resource.kind in SPEC_ALONE and document.get("spec") == old.get("spec")


def _settle(resource: Resource, document: Document) -> Sequence[str]:
    """Completes a new object after admission. Returns warnings for the client."""
    resource.prepare_create(document)  # Again: the QoS class depends on the changed spec.
    return resource.settle(document)


def _judge(call: WriteCall, document: Document, old: Document | None, view: SubresourceView) -> list[Cause]:
    """Returns the errors in a document; for a custom object, only those in its metadata."""
    causes = stop_when_full(partial(metadata.faults, call.resource, document, old))
    if not call.resource.custom and (problems := stop_when_full(partial(_faults, call, document, old, view))):
        if old:
            respelled = _respelled(old, call.resource)
            problems = stop_when_full(partial(_faults, call, document, respelled, view))
        causes += problems
    return causes


def _faults(call: WriteCall, document: Document, old: Document | None, view: SubresourceView) -> list[Cause]:
    """Returns the errors that the validation of a built-in kind finds."""
    if old is not None and call.resource.validate_status and call.request.subresource == "status":
        return call.resource.validate_status(document, old)
    spoken = call.spoken  # Some versions are stricter than the stored one.
    causes = [] if is_judged(call.resource, document, old) else spoken.validate(document)
    if old is None:
        return causes + spoken.validate_create(document)
    if call.request.subresource == "binding":  # A binding may change immutable fields.
        return causes
    return causes + (view.validate_update or spoken.validate_update)(document, old)


def _respelled(old: Document, resource: Resource) -> Document:
    """Returns an object as it would be stored by this release.

    The first release stored empty values (`nodeSelector: {}`), and had fewer defaults. When a write corrects this, that
    must not count as a change of an immutable field: otherwise such a pod could never lose a finalizer.
    """
    document = copied(old)
    canonicalize(document, resource.model, is_complete=True)
    resource.default(document)
    return document


def _warn(call: WriteCall, document: Document, old: Document | None, attributes: AdmissionAttributes) -> None:
    """Collects the warnings for an accepted object."""
    if not call.request.subresource:
        attributes.warnings.add(call.resource.warn(document, old))
    elif call.request.subresource == "status":
        attributes.warnings.add(call.resource.warn_status(document, old))


class WriteChecks:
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
    ) -> AdmissionAttributes:
        """Runs admission and validation.

        Returns the attributes, with warnings. Raises StatusError Forbidden, Invalid, … `warnings` are sent to the
        client, even if the write fails. `size_bytes` is the approximate size of the document.
        """
        attributes = self._attributes(call, document["metadata"].get("name", ""), old, view, size_bytes)
        attributes.warnings.add(warnings)
        owned = document["metadata"].get("managedFields")
        with attributes.telling():
            await self._chain.mutate(document, attributes)
            if document["metadata"].get("managedFields") != owned:
                self._keep_owned(document, owned, attributes)
            metadata.drop_empty(document)
            resource = call.resource
            if old is None:
                attributes.warnings.add(await offload(resource, size_bytes, partial(_settle, resource, document)))
            causes = await offload(resource, size_bytes, partial(_judge, call, document, old, view))
            if resource.custom:
                causes += await resource.custom.validate(document, old, causes)
            if causes:
                raise errors.invalid(resource.kind, resource.group, document["metadata"].get("name", ""), causes)
            await offload(resource, size_bytes, partial(_warn, call, document, old, attributes))
            await self._chain.validate(document, attributes)
        return attributes

    def _keep_owned(self, document: Document, owned: Any, attributes: AdmissionAttributes) -> None:
        """Restores managedFields that an admission plugin removed."""
        if managed_fields.read(document["metadata"].get("managedFields")) is None:
            document["metadata"].pop("managedFields", None)
            if owned:
                document["metadata"]["managedFields"] = owned
            attributes.warn(_SPOILT)

    def charge(
        self, document: Document, admitted: AdmissionAttributes
    ) -> contextlib.AbstractAsyncContextManager[Sequence[Rewrite]]:
        """A context in which the write is charged to resource quotas.

        Raises StatusError Forbidden if a quota is exceeded.
        """
        return contextlib.nullcontext(()) if self._quota is None else self._quota.charge(document, admitted)

    async def admit_other(self, call: WriteCall, document: Document, old: Document | None = None) -> list[str]:
        """Runs admission without validation. Returns warnings for the client. Raises StatusError Forbidden, …

        For requests without an object to validate: evictions, connections to pods, and deletions, whose document is
        empty.
        """
        view = version_conversion.shown_as(call.spoken, OBJECT)
        attributes = self._attributes(call, call.request.name, old, view)
        with attributes.telling():
            await self._chain.mutate(document, attributes)
            await self._chain.validate(document, attributes)
        return list(attributes.warnings)

    def _attributes(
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
            asked=call.asked,
            view=view,
            size_bytes=size_bytes,
        )
