"""Handles POST bindings, which binds a pod to a node as POST pods/binding does, with the pod named in the body."""

import msgspec
from msgspec.structs import replace

from minik8s.api import errors
from minik8s.api.request import Response
from minik8s.control.apiserver.request.write_call import WriteCall
from minik8s.control.apiserver.resources.pod import PODS
from minik8s.control.apiserver.writes.pipeline import WritePipeline


class _BindingMetadata(msgspec.Struct):
    """The metadata of a Binding, of which only the name of the pod is read."""

    name: str = ""


class _NameOnlyBinding(msgspec.Struct):
    """A Binding, of which only the name of the pod is read."""

    metadata: _BindingMetadata = msgspec.field(default_factory=_BindingMetadata)


class BindingHandler(msgspec.Struct, frozen=True):
    """Handles create requests for Bindings: binds a pod to a node."""

    pipeline: WritePipeline

    async def bind_pod(self, call: WriteCall) -> Response:
        """Binds the pod. Raises StatusError BadRequest, NotFound, Conflict."""
        try:
            name = msgspec.json.decode(call.request.body, type=_NameOnlyBinding).metadata.name
        except msgspec.DecodeError as error:
            raise errors.bad_request(f"the object provided is unrecognized: {error}") from None
        if not name:
            raise errors.bad_request("Name parameter required.")
        request = replace(call.request, resource="pods", subresource="binding", name=name)
        return await self.pipeline.bind(replace(call, request=request, resource=PODS, asked=PODS))
