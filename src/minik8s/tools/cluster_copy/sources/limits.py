"""The limits for reading a source, and the errors for a source that exceeds them. Pure."""

from dataclasses import dataclass

from minik8s.cluster.directory.record import NODES_PER_PROCESS
from minik8s.tools.cluster_copy.errors import CopyError

_MIB = 1024**2
_GIB = 1024**3
# Small archives of similar objects can have any compression ratio, and do no harm.
_UNPACKED_BYTES_OF_ANY_RATIO = 256 * _MIB


@dataclass(frozen=True)
class SourceLimits:
    """How large a source may be, and how fast a live cluster is read."""

    size_bytes_max: int = 2 * _GIB  # the text of all objects; files with logs do not count
    object_bytes_max: int = 8 * _MIB  # A larger object is skipped. By default, etcd stores at most 1.5 MiB.
    objects_max: int = 500_000
    files_max: int = 500_000
    unpacked_bytes_max: int = 64 * _GIB  # all files of an archive, with logs
    compression_ratio_max: int = 200
    requests_per_second: float = 10.0
    page_size_objects: int = 500
    request_timeout_s: float = 60.0

    def check_size(self, size_bytes: int) -> None:
        """Raise CopyError if the text of the objects is too large."""
        if size_bytes > self.size_bytes_max:
            raise _exceeded("size", f"its objects take more than the limit of {_format_size(self.size_bytes_max)}")

    def check_objects(self, count: int) -> None:
        """Raise CopyError if there are too many objects."""
        if count > self.objects_max:
            raise _exceeded("objects", f"it has more than the limit of {self.objects_max:,} objects")

    def check_files(self, count: int) -> None:
        """Raise CopyError if there are too many files."""
        if count > self.files_max:
            raise _exceeded("files", f"it has more than the limit of {self.files_max:,} files")

    def check_unpacked_size(self, *, unpacked_bytes: int, packed_bytes: int) -> None:
        """Raise CopyError if an archive unpacks to too much."""
        if unpacked_bytes > self.unpacked_bytes_max:
            limit = _format_size(self.unpacked_bytes_max)
            raise _exceeded("unpacked-size", f"it unpacks to more than the limit of {limit}")
        if unpacked_bytes > max(_UNPACKED_BYTES_OF_ANY_RATIO, packed_bytes * self.compression_ratio_max):
            limit = f"{self.compression_ratio_max} times its size"
            raise _exceeded("compression-ratio", f"it unpacks to more than the limit of {limit}")


DEFAULT_LIMITS = SourceLimits()


def check_nodes(count: int) -> None:
    """Raise CopyError if a source has more nodes than a copy can simulate."""
    if count > NODES_PER_PROCESS:
        raise CopyError(f"the source has {count} nodes, and a copy can have {NODES_PER_PROCESS}")


def _exceeded(name: str, problem: str) -> CopyError:
    return CopyError(f"{problem}. If you trust the source, raise the limit with --source-limit {name}=VALUE")


def _format_size(size_bytes: int) -> str:
    for unit, unit_bytes in (("GiB", _GIB), ("MiB", _MIB)):
        if size_bytes >= unit_bytes:
            return f"{size_bytes / unit_bytes:.4g} {unit}"
    return f"{size_bytes:,} bytes"
