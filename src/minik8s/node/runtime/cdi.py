"""Adds devices to containers as CDI specifications (Container Device Interface) describe them.

Drivers write the specifications, as JSON or YAML files. `config_with_cdi_devices` (pure) applies them to a container's
configuration: environment variables, device nodes, mounts and groups. CRI has no fields for hooks, for the types and
most options of mounts, and for device nodes that are given by their numbers: `oci_edits` (pure) returns these for the
engine.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec
import yaml

from minik8s.kit.data.settings_yaml import parse_document
from minik8s.kit.process.log import get_logger
from minik8s.node.runtime.errors import CriCallError
from minik8s.wire.cri import api_pb2 as cri

log = get_logger(__name__)

DIRECTORIES = (Path("/etc/cdi"), Path("/var/run/cdi"))
"""Where the specifications are. Later directories take precedence."""

Specs = Mapping[str, list[Mapping[str, Any]]]
"""The full name of a device, `vendor.com/class=device` → the edits of its whole specification, and its own."""

NO_PERMISSIONS = "none"
"""The permissions of a device node that exists in the container, but cannot be opened."""

_ANNOTATION_PREFIX = "cdi.k8s.io/"
_UNSUPPORTED = ("netDevices", "intelRdt", "deviceCgroupRules")
_PROPAGATIONS = {
    "private": cri.PROPAGATION_PRIVATE,
    "slave": cri.PROPAGATION_HOST_TO_CONTAINER,
    "shared": cri.PROPAGATION_BIDIRECTIONAL,
}
_OPTIONS_OF_CRI = {"ro", "rw", "bind", "rbind", *_PROPAGATIONS, *(f"r{name}" for name in _PROPAGATIONS)}
_HOOKS = ("prestart", "createRuntime", "createContainer", "startContainer", "poststart", "poststop")
_MALFORMED = (msgspec.ValidationError, ValueError, KeyError, TypeError, AttributeError)


class DeviceNode(msgspec.Struct, frozen=True, rename="camel"):
    """A device file that a specification describes by its type and numbers. The host need not have such a file."""

    path: str
    type: str
    major: int = 0
    minor: int = 0
    file_mode: int = 0o666
    permissions: str = "rwm"
    uid: int | None = None  # None stands for the container's user here, and for its group in `gid`.
    gid: int | None = None


class OciContainerEdits(msgspec.Struct, frozen=True):
    """What devices need beside the configuration of a container, and only an OCI runtime can do."""

    hooks: Mapping[str, list[dict[str, Any]]] = {}  # as in an OCI configuration
    device_nodes: Sequence[DeviceNode] = ()
    mount_options: Mapping[str, list[str]] = {}  # further options of bind mounts, such as nosuid, by their path
    file_systems: Sequence[dict[str, Any]] = ()  # the other mounts, such as a tmpfs, as in an OCI configuration


def spec_directories(node_files: Path | None) -> list[Path]:
    """Returns the machine's directories, and then those below the directory that stands for the node's `/`."""
    if node_files is None:
        return list(DIRECTORIES)
    return [*DIRECTORIES, *(node_files / directory.resolve().relative_to("/") for directory in DIRECTORIES)]


def read_specs(directories: Iterable[Path] = DIRECTORIES) -> Specs:
    """Returns the devices of all valid specifications. An invalid file concerns only its own devices.

    A device that two files of one directory define cannot be used.
    """
    edits: dict[str, list[Mapping[str, Any]]] = {}
    for directory in directories:
        defining_files: dict[str, Path] = {}
        for path in _spec_files(directory):
            for name, device_edits in _read_devices(path).items():
                first_path = defining_files.setdefault(name, path)
                if first_path == path:
                    edits[name] = device_edits
                else:
                    edits.pop(name, None)
                    log.warning("two CDI specifications define a device", device=name, paths=f"{first_path}, {path}")
    return edits


def _spec_files(directory: Path) -> list[Path]:
    if not directory.is_dir():
        return []
    return [path for path in sorted(directory.glob("*")) if path.suffix in (".json", ".yaml")]


def _read_devices(path: Path) -> Specs:
    """Returns the devices of one specification; none if it cannot be read."""
    try:
        content = path.read_bytes()
        spec = json.loads(content) if path.suffix == ".json" else parse_document(content)
        common_edits = spec.get("containerEdits") or {}
        return {
            f"{spec['kind']}={device['name']}": [common_edits, device.get("containerEdits") or {}]
            for device in spec["devices"]
        }
    except FileNotFoundError:
        return {}  # A driver has released the devices of another pod.
    except (OSError, yaml.YAMLError, *_MALFORMED) as error:
        log.warning("cannot read a CDI specification", path=str(path), error=repr(error))
        return {}


def device_names(config: cri.ContainerConfig) -> list[str]:
    """Returns the CDI devices of a container. Older device plugins name them in annotations."""
    names = [device.name for device in config.CDI_devices]
    for key, value in sorted(config.annotations.items()):
        if key.startswith(_ANNOTATION_PREFIX):
            names += value.split(",")
    return names


def config_with_cdi_devices(config: cri.ContainerConfig, specs: Specs) -> cri.ContainerConfig:
    """Returns the configuration with the container's CDI devices. Raises CriCallError."""
    changed = cri.ContainerConfig()
    changed.CopyFrom(config)
    try:
        for edits in _container_edits(config, specs):
            _apply_edits(edits, changed)
    except _MALFORMED as error:
        raise _injection_error(f"invalid containerEdits: {error!r}") from error
    return changed


def oci_edits(config: cri.ContainerConfig, specs: Specs) -> OciContainerEdits:
    """Returns what the container's CDI devices need beside the result of `config_with_cdi_devices`.

    Raises CriCallError.
    """
    try:
        all_edits = _container_edits(config, specs)
        hooks = _hooks_by_name(all_edits)
        nodes = list(_entries(all_edits, "deviceNodes"))
        mounts = {mount["containerPath"]: mount for mount in _entries(all_edits, "mounts")}
        return OciContainerEdits(
            hooks=hooks,
            device_nodes=[msgspec.convert(node, DeviceNode) for node in nodes if _has_device_numbers(node)],
            mount_options={
                str(PurePosixPath("/", path)): _options_beyond_cri(mount)
                for path, mount in mounts.items()
                if _is_bind_mount(mount)
            },
            file_systems=[_oci_mount(path, mount) for path, mount in mounts.items() if not _is_bind_mount(mount)],
        )
    except _MALFORMED as error:
        raise _injection_error(f"invalid containerEdits: {error!r}") from error


def _entries(all_edits: Iterable[Mapping[str, Any]], field: str) -> Iterator[Mapping[str, Any]]:
    """Yields the entries of one list, such as `mounts`, from all edits."""
    for edits in all_edits:
        yield from edits.get(field) or ()


def _hooks_by_name(all_edits: Iterable[Mapping[str, Any]]) -> dict[str, list[dict[str, Any]]]:
    hooks: dict[str, list[dict[str, Any]]] = {}
    for hook in _entries(all_edits, "hooks"):
        name = hook["hookName"]
        if name not in _HOOKS:
            raise _injection_error(f'invalid hook name "{name}"')
        optional_fields = {field: hook[field] for field in ("args", "env", "timeout") if hook.get(field)}
        hooks.setdefault(name, []).append({"path": hook["path"]} | optional_fields)
    return hooks


def _oci_mount(path: str, mount: Mapping[str, Any]) -> dict[str, Any]:
    return {"destination": path, "type": mount["type"], "source": mount["hostPath"], "options": _mount_options(mount)}


def _options_beyond_cri(mount: Mapping[str, Any]) -> list[str]:
    return [option for option in _mount_options(mount) if option not in _OPTIONS_OF_CRI]


def _mount_options(mount: Mapping[str, Any]) -> list[str]:
    return msgspec.convert(mount.get("options") or [], list[str])


def _is_bind_mount(mount: Mapping[str, Any]) -> bool:
    return mount.get("type", "") in ("", "bind") or not {"bind", "rbind"}.isdisjoint(_mount_options(mount))


def _has_device_numbers(node: Mapping[str, Any]) -> bool:
    """Whether a device node is complete without a file of the host."""
    return bool(node.get("type") and node.get("major"))


def _container_edits(config: cri.ContainerConfig, specs: Specs) -> list[Mapping[str, Any]]:
    """Returns the changes for a container. Those that the devices of a specification have in common come once."""
    names = device_names(config)
    if missing := [name for name in names if name not in specs]:
        raise _injection_error(f"unresolvable CDI devices {', '.join(missing)}")
    edits_by_identity: dict[int, Mapping[str, Any]] = {}  # The devices of one file share the object with its edits.
    for name in names:
        for edits in specs[name]:
            edits_by_identity[id(edits)] = edits
    return list(edits_by_identity.values())


def _apply_edits(edits: Mapping[str, Any], config: cri.ContainerConfig) -> None:
    if unsupported := [name for name in _UNSUPPORTED if edits.get(name)]:
        raise _injection_error(f"this runtime does not support {', '.join(unsupported)}")
    for variable in edits.get("env") or ():
        key, _, value = variable.partition("=")
        config.envs.add(key=key, value=value.encode())
    for node in edits.get("deviceNodes") or ():
        if _has_device_numbers(node):
            continue
        host_path = node.get("hostPath") or node["path"]
        permissions = node.get("permissions") or "rwm"
        config.devices.add(container_path=node["path"], host_path=host_path, permissions=permissions)
    for mount in edits.get("mounts") or ():
        _replace_mount(mount, config)
    groups = config.linux.security_context.supplemental_groups
    for group in edits.get("additionalGids") or ():
        if group and group not in groups:  # CDI ignores the group of root.
            groups.append(group)


def _replace_mount(mount: Mapping[str, Any], config: cri.ContainerConfig) -> None:
    """Removes the container's mounts at the path of this mount, and adds it if it is a bind mount."""
    for index in reversed(range(len(config.mounts))):
        if config.mounts[index].container_path == mount["containerPath"]:
            del config.mounts[index]
    if not _is_bind_mount(mount):
        return
    added = config.mounts.add(container_path=mount["containerPath"], host_path=mount["hostPath"])
    for option in _mount_options(mount):
        if option in ("ro", "rw"):
            added.readonly = option == "ro"
        # A recursive option, such as rslave, means the same to CRI as the plain one.
        added.propagation = _PROPAGATIONS.get(option.removeprefix("r"), added.propagation)


def _injection_error(reason: str) -> CriCallError:
    return CriCallError("UNKNOWN", f"CDI device injection failed: {reason}")
