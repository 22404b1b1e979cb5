"""Packs planned layers as tar files, and remembers their digests, so that an unchanged layer is not packed again."""

import hashlib
import io
import os
import tarfile
import tempfile
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import msgspec

from minik8s.kit.linux import durable_files
from minik8s.node.runtime.image_builder.image_tree import LayerEntry, LayerPlan
from minik8s.node.runtime.images.manifest import LAYER, Descriptor

_SETTLED_NS = 2 * 10**9  # the coarsest resolution of file times; a further edit within it may change no stamp
_COPY_BYTES = 1024 * 1024


class _PackedLayer(msgspec.Struct, frozen=True):
    """What an earlier build has made of a plan."""

    fingerprint: str
    digest: str
    size_bytes: int


class LayerPacker:
    """Provides the layers of one build as blobs. Methods raise OSError."""

    def __init__(self, scratch: Path, memory: Path | None, report: Callable[[int], None]) -> None:
        """`memory` is a directory for the digests. `report` gets the size of each file that is packed."""
        self._scratch = scratch
        self._memory = memory
        self._report = report
        self._plans: dict[str, LayerPlan] = {}  # by digest
        self._files: dict[str, Path] = {}  # by digest, those that are packed

    def describe(self, plan: LayerPlan, slot: str) -> Descriptor:
        """Returns the digest and size of a layer. Only the latest layer of each `slot` is remembered."""
        fingerprint = _fingerprint(plan)
        record = self._memory and self._memory / hashlib.sha256(slot.encode()).hexdigest()
        layer = _read_record(record) if record else None
        if layer is None or layer.fingerprint != fingerprint:
            begun_ns = self._scratch_time_ns()
            layer = _PackedLayer(fingerprint, *self._pack(plan))
            if record and all(entry.stamp[2] < begun_ns - _SETTLED_NS for entry in plan.values()):
                record.parent.mkdir(exist_ok=True, mode=0o700)
                durable_files.replace_file(record, msgspec.json.encode(layer), mode=0o600, is_synced=False)
        self._plans[layer.digest] = plan
        return Descriptor(digest=layer.digest, size=layer.size_bytes, media_type=LAYER)

    async def open_blob(self, descriptor: Descriptor) -> BinaryIO:
        """Returns the tar file of a described layer."""
        digest = descriptor.digest
        if digest not in self._files:
            digest, _ = self._pack(self._plans[digest])  # If a file has changed meanwhile, the reader notices it.
        return self._files[digest].open("rb")

    def _scratch_time_ns(self) -> int:
        self._scratch.touch()
        return self._scratch.stat().st_ctime_ns

    def _pack(self, plan: LayerPlan) -> tuple[str, int]:
        """Returns the digest and the size."""
        with tempfile.NamedTemporaryFile(dir=self._scratch, delete=False) as file:
            with tarfile.TarFile(fileobj=file, mode="w", format=tarfile.PAX_FORMAT, copybufsize=_COPY_BYTES) as tar:
                first_paths: dict[tuple[int, int], str] = {}  # by inode
                for path in sorted(plan, key=lambda path: path.split("/")):
                    entry = plan[path]
                    first_path = first_paths.setdefault(entry.inode, path) if entry.source else path
                    _add_entry(tar, path, entry, hard_link=first_path if first_path != path else "")
                    self._report(entry.stamp[0])
            size_bytes = file.tell()
            file.seek(0)
            digest = f"sha256:{hashlib.file_digest(file, 'sha256').hexdigest()}"
        self._files[digest] = Path(file.name)
        return digest, size_bytes


def _add_entry(tar: tarfile.TarFile, path: str, entry: LayerEntry, *, hard_link: str) -> None:
    header = tarfile.TarInfo(path)
    header.type = tarfile.LNKTYPE if hard_link else entry.kind
    header.linkname = hard_link or entry.link
    header.mode = entry.mode
    header.mtime = entry.time_s
    if not entry.source or hard_link:
        header.size = len(entry.content)
        tar.addfile(header, io.BytesIO(entry.content))
        return
    with Path(entry.source).open("rb") as file:
        header.size = os.fstat(file.fileno()).st_size
        tar.addfile(header, file)


def _fingerprint(plan: LayerPlan) -> str:
    """Returns a digest of all that decides the bytes of a layer, without reading its files."""
    return hashlib.sha256(repr(plan).encode()).hexdigest()


def _read_record(path: Path) -> _PackedLayer | None:
    with suppress(FileNotFoundError, msgspec.DecodeError):
        return msgspec.json.decode(path.read_bytes(), type=_PackedLayer)
    return None
