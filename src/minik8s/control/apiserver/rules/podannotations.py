"""Validation of deprecated pod annotations, such as AppArmor profiles, which are also copied to the pod's fields."""

import json
import re
from collections.abc import Mapping, Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid
from minik8s.control.apiserver.rules.podcontext import MIRROR, each_container
from minik8s.control.apiserver.rules.relative_paths import validate_descending_path
from minik8s.control.apiserver.rules.securitycontext import validate_apparmor
from minik8s.control.apiserver.rules.toleration import validate_tolerations

APPARMOR = "container.apparmor.security.beta.kubernetes.io/"  # prefix, followed by the name of a container
APPARMOR_IS_OLD = 'deprecated since v1.30; use the "appArmorProfile" field instead'
SECCOMP = "container.seccomp.security.alpha.kubernetes.io/"  # prefix, followed by the name of a container
SECCOMP_OF_POD = "seccomp.security.alpha.kubernetes.io/pod"
_PROFILE_PREFIXES = (SECCOMP_OF_POD, SECCOMP, APPARMOR)
_TOLERATIONS = "scheduler.alpha.kubernetes.io/tolerations"
_DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
_VALIDATED_PREFIXES = (*_PROFILE_PREFIXES, MIRROR, _TOLERATIONS, _DELETION_COST)
_OBSOLETE = frozenset(
    {
        "pod.alpha.kubernetes.io/init-containers",
        "pod.alpha.kubernetes.io/init-container-statuses",
        "pod.beta.kubernetes.io/init-containers",
        "pod.beta.kubernetes.io/init-container-statuses",
    }
)
_INTEGER = re.compile("-[0-9]+|0|[1-9][0-9]*")  # -5, 0 or 12, but not +5 or 012
_LOCALHOST = "localhost/"
_RUNTIME_DEFAULT = "runtime/default"
# Value of an annotation → type in the field. AppArmor and seccomp share them, but only seccomp has docker/default.
_PROFILE_TYPES = {"unconfined": "Unconfined", _RUNTIME_DEFAULT: "RuntimeDefault", "docker/default": "RuntimeDefault"}


def drop_obsolete_annotations(metadata: Document) -> None:
    """Removes the annotations in which very old clients repeat the init containers."""
    annotations = metadata.get("annotations")
    if annotations and not _OBSOLETE.isdisjoint(annotations):
        metadata["annotations"] = {key: value for key, value in annotations.items() if key not in _OBSOLETE}


def has_profile_annotations(annotations: Mapping[str, str]) -> bool:
    """Whether any annotation sets an AppArmor or seccomp profile, which is rare."""
    return any(key.startswith(_PROFILE_PREFIXES) for key in annotations)


def validate_pod_annotations(annotations: Mapping[str, str], spec: Document, path: str) -> list[Cause]:
    """Returns errors for invalid values of annotations on a pod or template."""
    if not any(key.startswith(_VALIDATED_PREFIXES) for key in annotations):
        return []
    causes = []
    if MIRROR in annotations and not spec.get("nodeName"):
        why = "must set spec.nodeName if mirror pod annotation is set"
        causes.append(invalid(f"{path}[{MIRROR}]", annotations[MIRROR], why))
    if text := annotations.get(_TOLERATIONS):
        causes += _validate_tolerations(text, path)
    cost = annotations.get(_DELETION_COST, "0")
    if not _INTEGER.fullmatch(cost) or not -(2**31) <= int(cost) < 2**31:
        causes.append(invalid(f"{path}[{_DELETION_COST}]", cost, "must be a 32bit integer"))
    for key, value in annotations.items():
        if key == SECCOMP_OF_POD or key.startswith(SECCOMP):
            causes += _validate_seccomp(value, f"{path}.{key}")
    for key, value in annotations.items():
        if key.startswith(APPARMOR):
            causes += _validate_apparmor(key, value, spec, f"{path}[{key}]")
    return causes


def _validate_tolerations(text: str, path: str) -> list[Cause]:
    try:
        tolerations = json.loads(text)
        is_list = isinstance(tolerations, list) and all(isinstance(toleration, dict) for toleration in tolerations)
    except ValueError:
        is_list = False
    if not is_list:
        return [invalid(path, _TOLERATIONS, "json: cannot unmarshal into a list of tolerations")]
    return validate_tolerations(tolerations, f"{path}.{_TOLERATIONS}")


def _validate_seccomp(value: str, path: str) -> list[Cause]:
    if value in _PROFILE_TYPES:
        return []
    if value.startswith(_LOCALHOST):
        return validate_descending_path(value.removeprefix(_LOCALHOST), path)
    return [invalid(path, value, "must be a valid seccomp profile")]


def _validate_apparmor(key: str, value: str, spec: Document, path: str) -> list[Cause]:
    name = key.removeprefix(APPARMOR)
    names = {container.get("name", "") for container, _ in each_container(spec, "")}
    causes = [] if name in names else [invalid(path, name, "container not found")]
    if value not in ("", "unconfined", _RUNTIME_DEFAULT) and not value.startswith(_LOCALHOST):
        causes.append(invalid(path, value, f"invalid AppArmor profile name: {json.dumps(value, ensure_ascii=False)}"))
    return causes


def validate_annotation_changes(new: Document, old: Document) -> list[Cause]:
    """Returns errors for changes of immutable annotations."""
    annotations = new["metadata"].get("annotations") or {}
    old_annotations = old["metadata"].get("annotations") or {}
    if annotations == old_annotations:
        return []
    causes = []
    for key in old_annotations | annotations:
        if annotations.get(key) == old_annotations.get(key):
            continue
        action = "remove or update" if key in old_annotations else "add"
        if key.startswith(APPARMOR):
            causes.append(forbidden(f"metadata.annotations[{key}]", f"may not {action} AppArmor annotations"))
        if key == MIRROR:
            causes.append(forbidden(f"metadata.annotations[{key}]", f"may not {action} mirror pod annotation"))
    return causes + validate_pod_annotations(annotations, new["spec"], "metadata.annotations")


def validate_profiles_match_fields(annotations: Mapping[str, str], spec: Document, path: str) -> list[Cause]:
    """Returns errors for profiles that differ between annotation and field."""
    if not has_profile_annotations(annotations):
        return []
    causes = _seccomp_mismatch_errors(annotations, spec, path)
    if spec.get("os", {}).get("name") != "windows":
        causes += _apparmor_mismatch_errors(annotations, spec, path)
    return causes


def _seccomp_mismatch_errors(annotations: Mapping[str, str], spec: Document, path: str) -> list[Cause]:
    causes = []
    pod_profile = spec.get("securityContext", {}).get("seccompProfile")
    if SECCOMP_OF_POD in annotations and pod_profile is not None:
        profile_path = f"{path}.securityContext.seccompProfile"
        causes += _profile_mismatch_errors(annotations[SECCOMP_OF_POD], pod_profile, profile_path, "seccomp")
    for container, container_path in each_container(spec, path):
        value = annotations.get(SECCOMP + container.get("name", ""))
        profile = container.get("securityContext", {}).get("seccompProfile")
        if value is not None and profile is not None:
            profile_path = f"{container_path}.securityContext.seccompProfile"
            causes += _profile_mismatch_errors(value, profile, profile_path, "seccomp")
    return causes


def _apparmor_mismatch_errors(annotations: Mapping[str, str], spec: Document, path: str) -> list[Cause]:
    causes = []
    pod_profile = spec.get("securityContext", {}).get("appArmorProfile")
    for container, container_path in each_container(spec, path):
        value = annotations.get(APPARMOR + container.get("name", ""))
        profile = container.get("securityContext", {}).get("appArmorProfile") or pod_profile
        if value is not None and profile is not None:
            profile_path = f"{container_path}.securityContext.appArmorProfile"
            causes += _profile_mismatch_errors(value, profile, profile_path, "apparmor")
    return causes


def _profile_mismatch_errors(value: str, profile: Document, path: str, mechanism: str) -> list[Cause]:
    """Compares the value of an annotation with the profile in a field. `mechanism` is "seccomp" or "apparmor"."""
    profile_type = profile.get("type", "")
    if profile_type == "Localhost" and value.startswith(_LOCALHOST):
        if value.removeprefix(_LOCALHOST) == profile.get("localhostProfile"):
            return []
        return [forbidden(f"{path}.localhostProfile", f"{mechanism} profile in annotation and field must match")]
    if profile_type not in ("Localhost", *_PROFILE_TYPES.values()):
        return []  # The validation of the field reports an unknown type.
    is_known_value = mechanism == "seccomp" or value != "docker/default"
    is_same = is_known_value and _PROFILE_TYPES.get(value) == profile_type
    return [] if is_same else [forbidden(f"{path}.type", f"{mechanism} type in annotation and field must match")]


def copy_apparmor_to_fields(pod: Document) -> Sequence[str]:
    """Copies AppArmor profiles from annotations of a new pod to its fields. Returns warnings."""
    annotations = pod["metadata"].get("annotations")
    spec = pod["spec"]
    if not annotations or not any(key.startswith(APPARMOR) for key in annotations):
        return ()
    if spec.get("os", {}).get("name") == "windows":
        return ()
    warnings = []
    for container, _ in each_container(spec, ""):
        key = APPARMOR + container.get("name", "")
        if key not in annotations or "appArmorProfile" in container.get("securityContext", {}):
            continue
        profile = parse_apparmor_annotation(annotations[key])
        if profile is not None:
            if profile == spec.get("securityContext", {}).get("appArmorProfile"):
                continue  # The container inherits this profile from the pod.
            container.setdefault("securityContext", {})["appArmorProfile"] = profile
        warnings.append(f"metadata.annotations[{key}]: {APPARMOR_IS_OLD}")
    return warnings


def parse_apparmor_annotation(value: str) -> Document | None:
    """Returns the AppArmor profile for the value of an annotation, or None if it is invalid."""
    if value in ("unconfined", _RUNTIME_DEFAULT):
        return {"type": _PROFILE_TYPES[value]}
    if value.startswith(_LOCALHOST):
        profile = {"type": "Localhost", "localhostProfile": value.removeprefix(_LOCALHOST)}
        return None if validate_apparmor(profile, "") else profile
    return None
