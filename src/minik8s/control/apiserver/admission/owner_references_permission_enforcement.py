"""The admission plugin OwnerReferencesPermissionEnforcement: only users who may delete an object may set its owner.

An owner reference lets the garbage collector delete the object.
"""

from collections.abc import Sequence

from minik8s.control.apiserver import resources
from minik8s.control.apiserver.admission.authorizing_plugin import AuthorizingPlugin
from minik8s.control.apiserver.request.admission import EVERYTHING, AdmissionAttributes
from minik8s.control.apiserver.resource import Document
from minik8s.kit.data.json_tree import to_hashable


class OwnerReferencesPermissionEnforcement(AuthorizingPlugin):
    """Checks the permissions of users who change ownerReferences. Disabled by default, as upstream."""

    on_create = on_update = EVERYTHING

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Forbidden."""
        if attributes.subresource in ("status", "binding", "eviction"):
            return
        new, old = _owner_references(document), _owner_references(attributes.old or {})
        if new == old:
            return
        resource = attributes.resource
        # Creating an object includes setting its owner.
        if attributes.old is not None and not await self.is_user_allowed(
            attributes, "delete", resource.group, resource.plural, attributes.name, namespace=attributes.namespace
        ):
            raise attributes.forbidden_error("cannot set an ownerRef on a resource you can't delete: , <nil>")
        old_references = set(map(to_hashable, old))
        for reference in new:
            if reference.get("blockOwnerDeletion") and to_hashable(reference) not in old_references:
                await self._check_block_owner_deletion(reference, attributes)

    async def _check_block_owner_deletion(self, reference: Document, attributes: AdmissionAttributes) -> None:
        group, _, version = reference.get("apiVersion", "").rpartition("/")
        kind = reference.get("kind", "")
        owner_kind = next((each for each in resources.STORED if (each.group, each.kind) == (group, kind)), None)
        if owner_kind is None:
            raise attributes.forbidden_error(
                "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion "
                f'{reference.get("apiVersion", "")} Kind {kind}: no matches for kind "{kind}" in version "{version}"'
            )
        namespace = attributes.namespace if owner_kind.namespaced else ""
        name = reference.get("name", "")
        if not await self.is_user_allowed(
            attributes, "update", group, owner_kind.plural, name, subresource="finalizers", namespace=namespace
        ):
            raise attributes.forbidden_error(
                "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on: "
                ", <nil>"
            )


def _owner_references(document: Document) -> Sequence[Document]:
    return document.get("metadata", {}).get("ownerReferences") or []
