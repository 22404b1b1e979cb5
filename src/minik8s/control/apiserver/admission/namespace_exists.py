"""The admission plugin NamespaceExists: rejects writes in namespaces that do not exist.

NamespaceLifecycle, which is enabled by default, checks more.
"""

from minik8s.api.documents import Document
from minik8s.api.errors import not_found
from minik8s.control.apiserver.request.admission import EVERYTHING, AdmissionAttributes, AdmissionPlugin


class NamespaceExists(AdmissionPlugin):
    """Rejects writes in missing namespaces with 404. Disabled by default, as upstream."""

    on_create = on_update = on_delete = EVERYTHING

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError NotFound."""
        namespace = attributes.namespace
        if namespace and await attributes.reader.cached("namespaces", "", namespace) is None:
            raise not_found("namespaces", "", namespace)
