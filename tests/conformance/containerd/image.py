"""An OCI image made of the host's static busybox, by the standard library alone: there is no registry to ask."""

import gzip
import hashlib
import io
import json
import tarfile
from collections.abc import Mapping
from pathlib import Path

APPLETS = (
    "sh", "cat", "echo", "grep", "head", "hostname", "httpd", "id", "ip", "ls", "mkdir", "readlink", "sha256sum",
    "sleep", "stty", "tar", "test", "touch", "true", "tty", "unshare", "wc", "wget",
)  # fmt: skip
_USERS = b"root:x:0:0:root:/root:/bin/sh\napp:x:1000:1001::/:/bin/sh\n"
_GROUPS = b"root:x:0:\napp:x:1001:\nextra:x:2000:app\n"
_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
_CONFIG = "application/vnd.oci.image.config.v1+json"
_LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"


def write_busybox(path: Path, name: str, busybox: Path) -> None:
    """An archive for `ctr images import`. Without a command it sleeps, so that it serves as pause, too."""
    files = {"bin/busybox": busybox.read_bytes(), "etc/passwd": _USERS, "etc/group": _GROUPS}
    layer = _tar(
        files, links={f"bin/{applet}": "busybox" for applet in APPLETS}, directories=("tmp", "proc", "sys", "dev")
    )
    packed = gzip.compress(layer, compresslevel=1, mtime=0)
    config = {
        "architecture": "amd64",
        "os": "linux",
        "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "1000000"]},
        "rootfs": {"type": "layers", "diff_ids": [_digest(layer)]},
    }
    blobs = [packed, _json(config)]
    manifest = {
        "schemaVersion": 2,
        "mediaType": _MANIFEST,
        "config": _descriptor(_CONFIG, blobs[1]),
        "layers": [_descriptor(_LAYER, packed)],
    }
    blobs.append(_json(manifest))
    named = _descriptor(_MANIFEST, blobs[2]) | {"annotations": {"io.containerd.image.name": name}}
    archive = {f"blobs/sha256/{hashlib.sha256(blob).hexdigest()}": blob for blob in blobs}
    archive["oci-layout"] = _json({"imageLayoutVersion": "1.0.0"})
    archive["index.json"] = _json({"schemaVersion": 2, "manifests": [named]})
    path.write_bytes(_tar(archive))


def _tar(
    files: Mapping[str, bytes], *, links: Mapping[str, str] | None = None, directories: tuple[str, ...] = ()
) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name in directories:
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o777
            tar.addfile(entry)
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(data), 0o755
            tar.addfile(entry, io.BytesIO(data))
        for name, target in (links or {}).items():
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            tar.addfile(entry)
    return buffer.getvalue()


def _json(document: object) -> bytes:
    return json.dumps(document).encode()


def _digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def _descriptor(media_type: str, data: bytes) -> dict[str, object]:
    return {"mediaType": media_type, "digest": _digest(data), "size": len(data)}
