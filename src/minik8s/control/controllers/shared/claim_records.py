"""Records the PVC of each volume of this machine in a file, so that commands can name it without the store."""

from contextlib import suppress
from pathlib import Path

from minik8s.api.core_v1 import PersistentVolume
from minik8s.api.volumes import volume_matching

_PROVISIONERS = (volume_matching.LOCAL_DIRECTORY, volume_matching.LOCAL_DISKS)


def update_claim_record(directory: Path, name: str, volume: PersistentVolume | None) -> None:
    """Writes NAMESPACE/NAME of a volume's PVC to a file with the volume's name, or deletes that file. Blocks."""
    file = directory / name
    with suppress(OSError):  # Only messages depend on the record, and they name the volume instead.
        if volume is None or volume.spec.claimRef is None:
            file.unlink(missing_ok=True)
        elif volume_matching.get_annotation(volume, volume_matching.PROVISIONED_BY) in _PROVISIONERS:
            claim = f"{volume.spec.claimRef.namespace}/{volume.spec.claimRef.name}".encode()
            if not file.exists() or file.read_bytes() != claim:
                directory.mkdir(mode=0o700, exist_ok=True)
                file.write_bytes(claim)
