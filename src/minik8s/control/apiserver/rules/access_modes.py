"""Access modes of volumes: validation and table column."""

from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden
from minik8s.control.apiserver.bodies.validation_causes import validate_one_of

ACCESS_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}
VOLUME_MODES = ("Block", "Filesystem")


def validate_access_modes(modes: list[str], path: str) -> list[Cause]:
    """Returns errors for access modes."""
    causes = [cause for mode in modes for cause in validate_one_of(path, mode, sorted(ACCESS_MODES))]
    other_modes = ACCESS_MODES.keys() - {"ReadWriteOncePod"}
    if "ReadWriteOncePod" in modes and not other_modes.isdisjoint(modes):
        causes.append(forbidden(path, "may not use ReadWriteOncePod with other access modes"))
    return causes


def access_modes_cell(modes: list[str]) -> str:
    """Returns the table cell: `RWO,ROX`, in a fixed order and without duplicates."""
    return ",".join(short for mode, short in ACCESS_MODES.items() if mode in modes)
