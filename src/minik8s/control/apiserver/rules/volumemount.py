"""Validation of a container's volumeMounts and volumeDevices."""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import not_found, validate_one_of
from minik8s.control.apiserver.rules.podcontext import ContainerValidationContext
from minik8s.control.apiserver.rules.relative_paths import has_dot_dot_segment, validate_descending_path

_PROPAGATIONS = ("Bidirectional", "HostToContainer", "None")
_RECURSIVE_READ_ONLY_MODES = ("Disabled", "Enabled", "IfPossible")


def validate_mounts(container: Document, path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for the volumeMounts of a container, which are at `path`."""
    device_paths_by_volume = _paths_by_volume(container.get("volumeDevices", ()), "devicePath")
    device_paths = set(device_paths_by_volume.values())
    earlier_paths = set()
    causes = []
    for index, mount in enumerate(container.get("volumeMounts") or ()):
        name = mount.get("name", "")
        mount_path = mount.get("mountPath", "")
        item_path = f"{path}[{index}]"
        if not name:
            causes.append(required(f"{item_path}.name"))
        if name not in context.volumes:
            causes.append(not_found(f"{item_path}.name", name))
        if not mount_path:
            causes.append(required(f"{item_path}.mountPath"))
        if mount_path in earlier_paths:
            causes.append(invalid(f"{item_path}.mountPath", mount_path, "must be unique"))
        earlier_paths.add(mount_path)

        if name in device_paths_by_volume:
            causes.append(invalid(f"{item_path}.name", name, "must not already exist in volumeDevices"))
        if mount_path in device_paths:
            causes.append(
                invalid(f"{item_path}.mountPath", mount_path, "must not already exist as a path in volumeDevices")
            )
        causes += _validate_mount_options(mount, container, path, index)
    return causes


def _validate_mount_options(mount: Document, container: Document, path: str, index: int) -> list[Cause]:
    """Returns errors for the options of a mount. As in kube-apiserver, most of their paths leave out the index."""
    causes = []
    if "subPath" in mount:
        causes += validate_descending_path(mount["subPath"], f"{path}.subPath")
    if "subPathExpr" in mount:
        expression = mount["subPathExpr"]
        if expression and mount.get("subPath"):
            why = "subPathExpr and subPath are mutually exclusive"
            causes.append(invalid(f"{path}[{index}].subPathExpr", expression, why))
        causes += validate_descending_path(expression, f"{path}.subPathExpr")

    propagation = mount.get("mountPropagation", "None")
    if propagation == "Bidirectional" and not container.get("securityContext", {}).get("privileged"):
        why = "Bidirectional mount propagation is available only to privileged containers"
        causes.append(forbidden(f"{path}.mountPropagation", why))
    if "mountPropagation" in mount:
        causes += validate_one_of(f"{path}.mountPropagation", propagation, _PROPAGATIONS)

    if mount.get("recursiveReadOnly") in ("Enabled", "IfPossible"):
        if not mount.get("readOnly"):
            causes.append(forbidden(f"{path}.recursiveReadOnly", "may only be specified when readOnly is true"))
        if propagation != "None":
            why = "may only be specified when mountPropagation is None or not specified"
            causes.append(forbidden(f"{path}.recursiveReadOnly", why))
    elif "recursiveReadOnly" in mount:
        causes += validate_one_of(f"{path}.recursiveReadOnly", mount["recursiveReadOnly"], _RECURSIVE_READ_ONLY_MODES)
    return causes


def validate_devices(container: Document, path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for the volumeDevices of a container, which are at `path`."""
    mount_paths_by_volume = _paths_by_volume(container.get("volumeMounts", ()), "mountPath")
    mount_paths = set(mount_paths_by_volume.values())
    earlier_names = set()
    earlier_paths = set()
    causes = []
    for index, device in enumerate(container.get("volumeDevices") or ()):
        name = device.get("name", "")
        device_path = device.get("devicePath", "")
        item_path = f"{path}[{index}]"
        if not name:
            causes.append(required(f"{item_path}.name"))
        elif name in earlier_names:
            causes.append(invalid(f"{item_path}.name", name, "must be unique"))
        earlier_names.add(name)

        volume = context.volumes.get(name)
        if volume is None:
            causes.append(not_found(f"{item_path}.name", name))
        elif "persistentVolumeClaim" not in volume and "ephemeral" not in volume:
            why = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
            causes.append(invalid(f"{item_path}.name", name, why))

        if not device_path:
            causes.append(required(f"{item_path}.devicePath"))
        if has_dot_dot_segment(device_path):
            causes.append(invalid(f"{item_path}.devicePath", device_path, "can not contain backsteps ('..')"))
        elif device_path in earlier_paths:
            causes.append(invalid(f"{item_path}.devicePath", device_path, "must be unique"))
        earlier_paths.add(device_path)

        if name in mount_paths_by_volume:
            causes.append(invalid(f"{item_path}.name", name, "must not already exist in volumeMounts"))
        if device_path in mount_paths:
            causes.append(
                invalid(f"{item_path}.devicePath", device_path, "must not already exist as a path in volumeMounts")
            )
    return causes


def _paths_by_volume(items: Sequence[Document], path_field: str) -> dict[str, str]:
    return {item.get("name", ""): item.get(path_field, "") for item in items}
