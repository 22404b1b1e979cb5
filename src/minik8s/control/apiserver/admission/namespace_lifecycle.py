"""The admission plugin NamespaceLifecycle: no new objects in missing or terminating namespaces.

It also rejects the deletion of the namespaces default, kube-system and kube-public.
"""

from minik8s.api.errors import NAMESPACE_TERMINATING, Cause, not_found
from minik8s.control.apiserver.request.admission import EVERYTHING, AdmissionAttributes, AdmissionPlugin
from minik8s.control.apiserver.resource import Document
from minik8s.control.apiserver.storage.stored_object import RevisionGuard, StoredObject

IMMORTAL = frozenset({"default", "kube-system", "kube-public"})
# Reviews, which are not stored.
_REVIEWS = frozenset({"localsubjectaccessreviews"})


class NamespaceLifecycle(AdmissionPlugin):
    """Rejects new objects in missing (404) or terminating (403) namespaces, and the deletion of system namespaces."""

    on_create = EVERYTHING
    on_delete = ("namespaces",)

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Runs before other plugins, which may read the namespace. Also checks subresources such as evictions.

        If the cached namespace is active, the create is guarded by its revision, so that an outdated cache is noticed
        by the write. Subresources of existing objects need no guard, because they add nothing to the namespace.
        Otherwise the store decides. Upstream uses a cache and remembers the namespaces that it saw terminating.
        """
        if attributes.verb == "delete":
            if attributes.name in IMMORTAL:
                raise attributes.forbidden_error("this namespace may not be deleted")
            return
        if not attributes.namespace or attributes.resource.plural in _REVIEWS:
            return
        if not attributes.dry_run:
            recent = await attributes.reader.stored("namespaces", "", attributes.namespace)
            if recent and not (_may_be_terminating(recent) and _is_terminating(recent.document())):
                if not attributes.subresource:
                    attributes.upon.append(RevisionGuard(recent.key, recent.revision))
                return
        namespace = await attributes.reader.get("namespaces", "", attributes.namespace)
        if namespace is None:
            raise not_found("namespaces", "", attributes.namespace)
        if _is_terminating(namespace):
            why = f"namespace {attributes.namespace} is being terminated"
            raise attributes.forbidden_error(
                f"unable to create new content in namespace {attributes.namespace} because it is being terminated",
                [Cause(NAMESPACE_TERMINATING, why, "metadata.namespace")],
            )


def _may_be_terminating(namespace: StoredObject) -> bool:
    """Returns False if the namespace is active, without decoding it, as every create needs this."""
    return b'"Terminating"' in namespace.value or b'"deletionTimestamp"' in namespace.value


def _is_terminating(namespace: Document) -> bool:
    return bool(
        namespace.get("status", {}).get("phase") == "Terminating" or namespace["metadata"].get("deletionTimestamp")
    )
