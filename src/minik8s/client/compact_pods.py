"""The type CompactPod, for caches of thousands of pods: a pod without `managedFields` that shares its equal parts.

Pods of one template are nearly equal. So parts with the same JSON text are decoded once: labels, annotations, owners,
conditions, and the spec but for its node and the name of its token volume.
"""

import re
from collections.abc import Callable
from functools import cache, lru_cache, partial
from typing import TYPE_CHECKING, Any

import msgspec
from msgspec import Raw, field
from msgspec.structs import astuple, replace

from minik8s.api.core_v1 import PODS, Container, HostIP, Pod, PodCondition, PodSpec, PodStatus
from minik8s.api.encoding.decoding import model_decoder
from minik8s.api.meta_v1 import NamespacedMeta, ObjectMeta, OwnerReference
from minik8s.kit.data.string_interning import intern_string

# How many different texts of each part are remembered. Beyond that, the least recently used one is no longer shared.
_TEXTS_MAX = 1024
_NULL = Raw(b"null")

if TYPE_CHECKING:  # The raw forms below inherit the fields of the models, but cannot stand in for them.
    _MetadataFields = msgspec.Struct
    _StatusFields = msgspec.Struct
else:
    _MetadataFields = ObjectMeta
    _StatusFields = PodStatus
_metadata_from_fields: Callable[..., NamespacedMeta] = NamespacedMeta  # the same class, with unchecked arguments

# "name":"kube-api-access-x7k2p","projected":
_TOKEN_VOLUME = re.compile(rb'"name":"(kube-api-access-[a-z0-9]{5})","projected":')
_NODE_NAME = re.compile(rb'"nodeName":"([a-z0-9.-]+)"')  # "nodeName":"node-1"
_PLACEHOLDER = "?"  # not a valid name of a node or volume


class CompactPod(Pod):
    """A pod whose `metadata.managedFields` is None. All other fields have the values of the API.

    Its parts belong to other pods, too: do not modify them. To change the pod in the API, send a patch.
    """

    @staticmethod
    def from_json(text: bytes | Raw) -> CompactPod:
        """Decodes a pod, for `decoding.model_decoder`. Raises msgspec.ValidationError for values of a wrong type."""
        try:
            parts = _decode_parts(text)
            meta = _decode_metadata(parts.metadata)
            spec = _decode_spec(bytes(parts.spec))
            status = _decode_status(parts.status)
        except msgspec.ValidationError:  # A required field is missing, which is rare.
            pod: Pod = model_decoder(Pod)(text)
            return CompactPod(metadata=replace(pod.metadata, managedFields=None), spec=pod.spec, status=pod.status)
        return CompactPod(metadata=meta, spec=spec, status=status)


COMPACT_PODS = PODS.read_as(CompactPod)


class _RawPodMetadata(_MetadataFields):
    """The metadata of a pod, with shared parts as JSON."""

    labels: Raw = _NULL
    annotations: Raw = _NULL
    ownerReferences: Raw = _NULL
    managedFields: None = field(default=None, name="-managedFields")  # No key has this name, so the value is skipped.


class _RawPodStatus(_StatusFields):
    """The status of a pod, with shared parts as JSON."""

    conditions: Raw = _NULL
    hostIPs: Raw = _NULL


class _RawPod(msgspec.Struct):
    """A pod whose shared parts are not decoded yet."""

    metadata: _RawPodMetadata
    spec: Raw
    status: _RawPodStatus


def _decoder(model: Any) -> Callable[[bytes], Any]:
    """Returns a decoder that is built at its first use.

    freezegun can import this module while it replaces `datetime`. msgspec would then keep the replacement in
    lightkube's models, also for the user's own client.
    """
    build = cache(partial(msgspec.json.Decoder, model))
    return lambda text: build().decode(text)


def _interning_decoder(model: Any) -> Callable[[bytes], Any]:
    """Returns a decoder that returns the same object for the same text."""
    return lru_cache(_TEXTS_MAX)(_decoder(model))


_decode_parts = _decoder(_RawPod)
_decode_labels = _interning_decoder(dict[str, str] | None)
_decode_annotations = _interning_decoder(dict[str, str] | None)
_decode_owners = _interning_decoder(list[OwnerReference] | None)
_decode_conditions = _interning_decoder(list[PodCondition] | None)
_decode_host_ips = _interning_decoder(list[HostIP] | None)
_decode_template: Callable[[bytes], PodSpec] = _interning_decoder(PodSpec)


def _decode_metadata(raw: _RawPodMetadata) -> NamespacedMeta:
    meta = _metadata_from_fields(*astuple(raw))
    meta.labels = _decode_labels(bytes(raw.labels))
    meta.annotations = _decode_annotations(bytes(raw.annotations))
    meta.ownerReferences = _decode_owners(bytes(raw.ownerReferences))
    meta.namespace = meta.namespace and intern_string(meta.namespace)
    meta.generateName = meta.generateName and intern_string(meta.generateName)
    return meta


def _decode_status(raw: _RawPodStatus) -> PodStatus:
    status = PodStatus(*astuple(raw))
    status.conditions = _decode_conditions(bytes(raw.conditions))
    status.hostIPs = _decode_host_ips(bytes(raw.hostIPs))
    status.phase = status.phase and intern_string(status.phase)
    for container in status.containerStatuses or ():
        container.image = intern_string(container.image)
        container.imageID = intern_string(container.imageID)
        for mount in container.volumeMounts or ():
            mount.mountPath = intern_string(mount.mountPath)
    return status


def _decode_spec(text: bytes) -> PodSpec:
    """Decodes a template with placeholders for the node and the token volume, and returns a copy with their names."""
    node_match = _NODE_NAME.search(text)
    volume_match = _TOKEN_VOLUME.search(text)
    volume_name = volume_match[1] if volume_match else None
    masked = text
    if node_match:
        masked = masked.replace(node_match[0], b'"nodeName":"?"', 1)
    if volume_name:
        masked = masked.replace(volume_name, b"?")
    spec = replace(_decode_template(masked))  # a shallow copy

    # The same texts can stand elsewhere, such as in a nodeSelector or a command. Such a spec is decoded as it is.
    if node_match and spec.nodeName != _PLACEHOLDER:
        return _decode_template(text)
    if volume_name:
        filled_count = _fill_in_token_volume_name(spec, volume_name.decode())
        if filled_count != text.count(volume_name):
            return _decode_template(text)
    if node_match:
        spec.nodeName = intern_string(node_match[1].decode())
    return spec


def _fill_in_token_volume_name(spec: PodSpec, name: str) -> int:
    """Replaces the placeholder in the volumes and mounts of a spec, and returns how often. The template is kept."""
    count = 0

    def with_name(items: list[Any] | None) -> list[Any] | None:
        nonlocal count
        if not items:
            return items
        count += sum(item.name == _PLACEHOLDER for item in items)
        return [replace(item, name=name) if item.name == _PLACEHOLDER else item for item in items]

    def with_named_mounts(containers: list[Container]) -> list[Container]:
        return [replace(container, volumeMounts=with_name(container.volumeMounts)) for container in containers]

    spec.volumes = with_name(spec.volumes)
    spec.containers = with_named_mounts(spec.containers)
    if spec.initContainers:
        spec.initContainers = with_named_mounts(spec.initContainers)
    return count
