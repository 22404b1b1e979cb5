"""The configurable size limits of images. Images beyond them are rejected as early as possible."""

import msgspec

from minik8s.api.syntax import quantity
from minik8s.node.runtime.errors import CriCallError, operation_failed


class ImageLimits(msgspec.Struct, frozen=True):
    """The image limits that users can configure. Other limits are constants."""

    layer_bytes: int = 64 * 1024**3  # unpacked, as a small compressed file can expand to any size
    layer_files: int = 2_000_000
    downloads: int = 3  # parallel downloads, as in containerd

    def too_large_error(self) -> CriCallError:
        """Returns the error for a layer that is too large."""
        return operation_failed(
            f"a layer is larger than {quantity.format_quantity(self.layer_bytes, 'binary')} (--image-layer-size-max)"
        )

    def too_many_files_error(self) -> CriCallError:
        """Returns the error for a layer with too many files."""
        return operation_failed(f"a layer has more than {self.layer_files} files (--image-layer-files-max)")


LIMITS = ImageLimits()
