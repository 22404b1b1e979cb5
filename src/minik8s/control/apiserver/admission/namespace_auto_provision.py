"""The admission plugin NamespaceAutoProvision: creates a missing namespace when an object is created in it."""

from collections.abc import Awaitable, Callable
from typing import Any

import msgspec

from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.request.admission import EVERYTHING, AdmissionAttributes, AdmissionPlugin


class NamespaceAutoProvision(AdmissionPlugin):
    """Creates the namespace of a new object if it is missing. Disabled by default, as upstream.

    `call` has the rights of the API server, so the user needs no permission to create namespaces.
    """

    on_create = EVERYTHING

    def __init__(self, call: Callable[[Request], Awaitable[Any]]) -> None:
        self._call = call

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Runs before NamespaceLifecycle, which rejects missing namespaces. Raises StatusError Forbidden."""
        namespace = attributes.namespace
        if not namespace or attributes.dry_run:
            return
        if await attributes.reader.cached("namespaces", "", namespace) is None:
            body = msgspec.json.encode({"metadata": {"name": namespace}})
            try:
                await self._call(Request("create", "", "v1", "namespaces", body=body))
            except StatusError as error:
                if error.reason != "AlreadyExists":
                    raise attributes.forbidden_error(error.message) from None
