"""Validation of a container's volumeMounts and volumeDevices."""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import forbidden, invalid, not_found, required, validate_one_of
from minik8s.control.apiserver.rules.podcontext import ContainerValidationContext
from minik8s.control.apiserver.rules.relative_paths import has_dot_dot_segment, validate_descending_path

_PROPAGATIONS = ("Bidirectional", "HostToContainer", "None")
_RECURSIVE = ("Disabled", "Enabled", "IfPossible")


def validate_mounts(container: Document, path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for volumeMounts. As upstream, some have the path of the list, not of the mount."""
    causes = []
    places = set()
    devices = {each.get("name", ""): each.get("devicePath", "") for each in container.get("volumeDevices", ())}
    device_places = set(devices.values())
    for index, mount in enumerate(container.get("volumeMounts", ())):
        here = f"{path}[{index}]"
        name, place = mount.get("name", ""), mount.get("mountPath", "")
        if not name:
            causes.append(required(f"{here}.name"))
        if name not in context.volumes:
            causes.append(not_found(f"{here}.name", name))
        if not place:
            causes.append(required(f"{here}.mountPath"))
        if place in places:
            causes.append(invalid(f"{here}.mountPath", place, "must be unique"))
        places.add(place)
        if name in devices:
            causes.append(invalid(f"{here}.name", name, "must not already exist in volumeDevices"))
        if place in device_places:
            causes.append(invalid(f"{here}.mountPath", place, "must not already exist as a path in volumeDevices"))
        causes += _validate_sub_path(mount, here, path)
        if "mountPropagation" in mount:
            causes += _validate_propagation(mount["mountPropagation"], container, f"{path}.mountPropagation")
        if "recursiveReadOnly" in mount:
            causes += _validate_recursive_readonly(mount, f"{path}.recursiveReadOnly")
    return causes


def _validate_sub_path(mount: Document, path: str, list_path: str) -> list[Cause]:
    """Returns errors for subPath and subPathExpr."""
    part, expression = mount.get("subPath", ""), mount.get("subPathExpr", "")
    causes = validate_descending_path(part, f"{list_path}.subPath")
    if part and expression:
        causes.append(invalid(f"{path}.subPathExpr", expression, "subPathExpr and subPath are mutually exclusive"))
    return causes + validate_descending_path(expression, f"{list_path}.subPathExpr")


def _validate_propagation(propagation: str, container: Document, path: str) -> list[Cause]:
    causes = validate_one_of(path, propagation, _PROPAGATIONS)
    if propagation == "Bidirectional" and not container.get("securityContext", {}).get("privileged"):
        causes.append(forbidden(path, "Bidirectional mount propagation is available only to privileged containers"))
    return causes


def _validate_recursive_readonly(mount: Document, path: str) -> list[Cause]:
    if mount["recursiveReadOnly"] not in ("Enabled", "IfPossible"):
        return validate_one_of(path, mount["recursiveReadOnly"], _RECURSIVE)
    causes = [] if mount.get("readOnly") else [forbidden(path, "may only be specified when readOnly is true")]
    if mount.get("mountPropagation", "None") != "None":
        causes.append(forbidden(path, "may only be specified when mountPropagation is None or not specified"))
    return causes


def validate_devices(container: Document, path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for volumeDevices, whose volumes must be PersistentVolumeClaims."""
    devices: Sequence[Document] = container.get("volumeDevices", ())
    if not devices:
        return []
    causes = []
    names, places = set(), set()
    mounts = {each.get("name", ""): each.get("mountPath", "") for each in container.get("volumeMounts", ())}
    mount_places = set(mounts.values())
    for index, device in enumerate(devices):
        here = f"{path}[{index}]"
        name, place = device.get("name", ""), device.get("devicePath", "")
        if not name:
            causes.append(required(f"{here}.name"))
        if name in names:
            causes.append(invalid(f"{here}.name", name, "must be unique"))
        source = context.volumes.get(name)
        if source is None:
            causes.append(not_found(f"{here}.name", name))
        elif not source.keys() & {"persistentVolumeClaim", "ephemeral"}:
            why = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode"
            causes.append(invalid(f"{here}.name", name, why))
        if not place:
            causes.append(required(f"{here}.devicePath"))
        if place in places:
            causes.append(invalid(f"{here}.devicePath", place, "must be unique"))
        if has_dot_dot_segment(place):
            causes.append(invalid(f"{here}.devicePath", place, "can not contain backsteps ('..')"))
        else:
            places.add(place)
        if name in mounts:
            causes.append(invalid(f"{here}.name", name, "must not already exist in volumeMounts"))
        if place in mount_places:
            causes.append(invalid(f"{here}.devicePath", place, "must not already exist as a path in volumeMounts"))
        if name:
            names.add(name)
    return causes
