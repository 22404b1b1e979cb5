"""The file in which a kubelet keeps the resources of device plugins, and the devices that containers have."""

from pathlib import Path

import msgspec

from minik8s.kit.linux import durable_files
from minik8s.kit.process import format_versions
from minik8s.node.kubelet.state_files import read_state_file

FORMAT = 2
"""Format 1 is a list of assignments without responses."""


class DeviceAssignment(msgspec.Struct):
    """The devices of one container."""

    pod: str  # UID
    container: str
    resource: str
    devices: list[str]
    is_passing: bool = False  # of an init container, whose devices the next containers of the pod get
    response: bytes | None = None  # the plugin's ContainerAllocateResponse; None until it has responded
    needs_start_call: bool = False


class DeviceCheckpoint(msgspec.Struct):
    """What a kubelet has to know about devices after its restart."""

    resources: set[str] = set()
    assignments: list[DeviceAssignment] = []
    format: int = FORMAT


class _CheckpointFormat(msgspec.Struct):
    format: int


def read(file: Path) -> DeviceCheckpoint:
    """Returns the content of a checkpoint, which is empty if the file is missing or damaged.

    Raises ValueError, DataFormatTooNewError.
    """
    content = read_state_file(file)
    if content is None:
        return DeviceCheckpoint()
    outline = msgspec.json.decode(content, type=list[DeviceAssignment] | _CheckpointFormat)
    if isinstance(outline, list):
        return DeviceCheckpoint({assignment.resource for assignment in outline}, outline)
    format_versions.check_format_version(file, outline.format, FORMAT)
    return msgspec.json.decode(content, type=DeviceCheckpoint)


def write(file: Path, checkpoint: DeviceCheckpoint) -> None:
    """Replaces a checkpoint in one step. Raises OSError."""
    durable_files.replace_file(file, msgspec.json.encode(checkpoint))
