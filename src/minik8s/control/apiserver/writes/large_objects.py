"""Makes an object fit into the store if it would fit there in kube-apiserver's encoding.

Called by `storage.registry` after the store has refused a value as too large. kube-apiserver stores most built-in kinds
as protobuf, which needs no escapes and no field names, so their JSON can be several times as large.
"""

from functools import partial

import msgspec

from minik8s.api.encoding import store_values
from minik8s.control.apiserver.bodies import protobuf_responses
from minik8s.control.apiserver.bodies.background_processing import run_in_thread_if_large
from minik8s.control.apiserver.bodies.protobuf import is_known_message, message_name
from minik8s.control.apiserver.storage.stored_object import ROOT

_PROTOBUF_BYTES_MAX = 1536 * 1024  # etcd's default limit for a request


async def compress_if_protobuf_fits(key: bytes, value: bytes) -> bytes | None:
    """Returns the compressed value, or None if the object would be too large for kube-apiserver as well."""
    first_segment, _, _ = key.removeprefix(ROOT).partition(b"/")
    if b"." in first_segment:  # Kinds with a group in their keys are JSON upstream, too.
        return None
    if len(value) >= store_values.JSON_BYTES_MAX:
        return None
    return await run_in_thread_if_large(None, len(value), partial(_compress_if_protobuf_fits, value))


def _compress_if_protobuf_fits(value: bytes) -> bytes | None:
    document = msgspec.json.decode(value)
    if not is_known_message(message_name(document["apiVersion"], document["kind"])):
        return None
    if len(protobuf_responses.from_json(value)) > _PROTOBUF_BYTES_MAX:
        return None
    return store_values.compress(value)
