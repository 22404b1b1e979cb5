"""Layers, images and archives made by hand, so that tests can make bad ones too."""

import hashlib
import io
import json
import os
import tarfile
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

from minik8s.node.runtime.images.layer_unpacking import unpack
from minik8s.node.runtime.images.manifest import image_architecture

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
ARCHITECTURE = image_architecture(os.uname().machine)


def digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def entry(name: str, content: bytes = b"", *, kind: bytes = tarfile.REGTYPE, to: str = "", mode: int = 0o644, **fields):
    """(header, content) of one file."""
    made = tarfile.TarInfo(name)
    made.type, made.linkname, made.mode, made.size = kind, to, mode, len(content)
    for field, value in fields.items():
        setattr(made, field, value)
    return made, content


def directory(name: str, mode: int = 0o755, **fields):
    return entry(name, kind=tarfile.DIRTYPE, mode=mode, **fields)


def link(name: str, to: str):
    return entry(name, kind=tarfile.SYMTYPE, to=to)


def hard_link(name: str, to: str, **fields):
    return entry(name, kind=tarfile.LNKTYPE, to=to, **fields)


def tar(*entries) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as file:
        for header, content in entries:
            file.addfile(header, io.BytesIO(content))
    return buffer.getvalue()


def unpack_layer(packed: bytes, root: Path, *below: Path, diff_id: str = "", **options) -> Path:
    """`root`, filled with a layer that lies on `below`, highest first."""
    root.mkdir()
    unpack(io.BytesIO(packed), root, below, diff_id or digest(packed), threading.Event(), **options)
    return root


def image(
    layers: Sequence[bytes], *, packed: Sequence[bytes] = (), architecture: str = ARCHITECTURE, **config
) -> tuple[bytes, dict[str, bytes]]:
    """(manifest, blobs by digest). `packed` are the layers as they are sent, else as they are."""
    document = json.dumps(
        {
            "architecture": architecture,
            "os": "linux",
            "config": config,
            "rootfs": {"type": "layers", "diff_ids": [digest(layer) for layer in layers]},
        }
    ).encode()
    sent = packed or layers
    manifest = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": described("application/vnd.oci.image.config.v1+json", document),
        "layers": [described("application/vnd.oci.image.layer.v1.tar", layer) for layer in sent],
    }
    return json.dumps(manifest).encode(), {digest(blob): blob for blob in (document, *sent)}


def described(media_type: str, blob: bytes) -> dict[str, object]:
    return {"mediaType": media_type, "digest": digest(blob), "size": len(blob)}


def oci_archive(
    path: Path,
    manifest: bytes,
    blobs: dict[str, bytes],
    name: str = "test.local/a:1",
    changed: Mapping[str, bytes] = MappingProxyType({}),
) -> Path:
    """`changed`: what is there in place of some documents."""
    notes = {"io.containerd.image.name": name}
    index = {"schemaVersion": 2, "manifests": [described(MANIFEST, manifest) | {"annotations": notes}]}
    there = {**blobs, digest(manifest): manifest, **changed}
    files = {f"blobs/{key.replace(':', '/')}": blob for key, blob in there.items()}
    files |= {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}', "index.json": json.dumps(index).encode()}
    path.write_bytes(tar(*(entry(place, data) for place, data in files.items())))
    return path
