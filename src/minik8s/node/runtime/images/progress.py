"""The progress of pulls and loads, for the kubelet's events and for the commands of `minik8s image`."""

from dataclasses import dataclass

_MB = 1_000_000


@dataclass(slots=True)
class PullProgress:
    """The progress of one pull or load, in compressed bytes."""

    total_bytes: int = 0  # the size of the missing layers; 0 while it is unknown
    got_bytes: int = 0
    total_layers: int = 0  # the number of missing layers
    unpacked_layers: int = 0
    is_download: bool = True  # False for an archive

    def __str__(self) -> str:
        if not self.is_download:
            if not self.total_layers:
                return "reading the archive"
            return f"unpacking: {self.unpacked_layers} of {self.total_layers} layers"
        if not self.total_bytes:
            return "contacting the registry"
        if self.got_bytes >= self.total_bytes:
            return f"unpacking {self.total_bytes / _MB:.1f} MB"
        return f"{self.got_bytes / _MB:.1f} of {self.total_bytes / _MB:.1f} MB"
