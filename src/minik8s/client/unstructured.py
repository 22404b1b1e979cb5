"""Access to objects of any kind by their metadata, for the garbage collector and the deletion of namespaces.

`metadata_kind` returns a Kind with the model PartialObject, so that Client and Informer work as for any other kind.
Writes are patches and deletions. Only `finalize` replaces an object, and sends the whole document as it was read.
"""

from typing import Any

import msgspec

from minik8s.api import errors
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import StoredMeta
from minik8s.api.request import Request
from minik8s.client.client import Client


class PartialObject(msgspec.Struct, omit_defaults=True):
    """An object with the fields that every kind has: apiVersion, kind and metadata."""

    metadata: StoredMeta
    apiVersion: str = ""
    kind: str = ""


def metadata_kind(kind: Kind[Any]) -> Kind[PartialObject]:
    """Return the same kind with the model PartialObject."""
    return kind.read_as(PartialObject)


class _PartialObjectList(msgspec.Struct):
    """A list without its resourceVersion, which is any text at an aggregated API server."""

    items: list[PartialObject] | None = None


async def list_metadata(client: Client, kind: Kind[Any], *, namespace: str = "") -> list[PartialObject]:
    """List the objects of any kind, also of an aggregated API server. Raises StatusError."""
    response = await client.transport.call(Request("list", kind.group, kind.version, kind.plural, namespace))
    try:
        return msgspec.json.decode(response.body, type=_PartialObjectList).items or []
    except msgspec.DecodeError as error:
        raise errors.internal(f"the response is not a list of {kind.plural}: {error}") from error


async def finalize(client: Client, kind: Kind[Any], name: str, *, uid: str, finalizer: str) -> int:
    """Remove `finalizer` from spec.finalizers, which only namespaces have. Returns the revision.

    Returns 0 if the name belongs to another object. Raises StatusError NotFound, Conflict.
    """
    read = Request("get", kind.group, kind.version, kind.plural, name=name)
    response = await client.transport.call(read)
    document = msgspec.json.decode(response.body)
    if document["metadata"]["uid"] != uid:
        return 0

    spec = document.get("spec") or {}
    spec["finalizers"] = [value for value in spec.get("finalizers") or () if value != finalizer]
    document["spec"] = spec
    body = msgspec.json.encode(document)
    update = Request("update", kind.group, kind.version, kind.plural, name=name, subresource="finalize", body=body)
    response = await client.transport.call(update)
    return response.revision
