"""Writes the archive of one image. It has both layouts, so that containerd, Podman and every Docker can read it."""

import hashlib
import io
import tarfile
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO

import msgspec

from minik8s.api.syntax.image_names import ImageReference
from minik8s.kit.linux import durable_files
from minik8s.node.runtime.images.manifest import (
    CONFIG,
    CONTAINERD_NAME,
    INDEX,
    LAYER,
    MANIFEST,
    REFERENCE_NAME,
    blob_path_in_archive,
    digest_of,
)

_GZIP_MAGIC = b"\x1f\x8b"
_ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"


def write_archive(output: Path, reference: ImageReference, config: bytes, layers: Sequence[BinaryIO]) -> None:
    """Replaces `output`. `layers` are tar files, compressed or not, lowest first. Raises OSError."""
    descriptors = [_describe_layer(layer) for layer in layers]
    paths = [blob_path_in_archive(str(descriptor["digest"])) for descriptor in descriptors]
    manifest = _encode(schemaVersion=2, mediaType=MANIFEST, config=_describe(CONFIG, config), layers=descriptors)
    names = {CONTAINERD_NAME: str(reference), REFERENCE_NAME: reference.tag}
    index_entry = _describe(MANIFEST, manifest) | {"annotations": names}
    config_path = blob_path_in_archive(digest_of(config))
    documents = {
        "oci-layout": _encode(imageLayoutVersion="1.0.0"),
        "index.json": _encode(schemaVersion=2, mediaType=INDEX, manifests=[index_entry]),
        "manifest.json": msgspec.json.encode([{"Config": config_path, "RepoTags": [str(reference)], "Layers": paths}]),
        blob_path_in_archive(digest_of(manifest)): manifest,
        config_path: config,
    }
    files: dict[str, BinaryIO] = {path: io.BytesIO(document) for path, document in documents.items()}
    files |= zip(paths, layers, strict=True)
    with durable_files.open_replacement(output, is_large=True) as archive, tarfile.open(None, "w", archive) as tar:
        for path in ("blobs", "blobs/sha256"):  # skopeo gives missing directories to root, which only root can do.
            header = tarfile.TarInfo(path)
            header.type = tarfile.DIRTYPE
            header.mode = 0o755
            tar.addfile(header)
        for path, file in files.items():
            header = tarfile.TarInfo(path)
            header.size = file.seek(0, io.SEEK_END)
            file.seek(0)
            tar.addfile(header, file)


def _describe_layer(layer: BinaryIO) -> dict[str, object]:
    layer.seek(0)
    start = layer.read(len(_ZSTD_MAGIC))
    suffix = "+gzip" if start.startswith(_GZIP_MAGIC) else "+zstd" if start == _ZSTD_MAGIC else ""
    hasher = hashlib.sha256(start)
    while chunk := layer.read(io.DEFAULT_BUFFER_SIZE * 128):
        hasher.update(chunk)
    return {"mediaType": LAYER + suffix, "digest": f"sha256:{hasher.hexdigest()}", "size": layer.tell()}


def _describe(media_type: str, data: bytes) -> dict[str, object]:
    return {"mediaType": media_type, "digest": digest_of(data), "size": len(data)}


def _encode(**fields: object) -> bytes:
    return msgspec.json.encode(fields)
