"""The admission plugin AlwaysDeny: rejects every write. Only useful for tests of clients."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.admission import EVERYTHING, AdmissionAttributes, AdmissionPlugin


class AlwaysDeny(AdmissionPlugin):
    """Rejects every write request to the API server. Disabled by default, as upstream.

    An API server with an empty store cannot start with it, because it cannot create the built-in objects.
    """

    on_create = on_update = on_delete = on_connect = EVERYTHING

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Forbidden."""
        raise attributes.forbidden_error("admission control is denying all modifications")
