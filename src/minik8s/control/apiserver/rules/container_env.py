"""The environment variables of a container, with references to fields, files and objects: defaults and validation."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import (
    config_key_errors,
    dns_label_errors,
    dns_subdomain_errors,
    env_name_errors,
    label_key_errors,
)
from minik8s.api.validation_causes import invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    not_found,
    validate_required_text,
)
from minik8s.control.apiserver.rules.podcontext import each_container
from minik8s.control.apiserver.rules.relative_paths import validate_no_dot_dot_segment
from minik8s.control.apiserver.rules.resourcenames import HUGE_PAGES

_SOURCES = ("fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef")
_ENV_FIELDS = (
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
)
# The fields of a pod that a fieldRef can name. Variables and volumes each support only some of them.
_KNOWN_FIELDS = frozenset(
    [
        *_ENV_FIELDS,
        "metadata.annotations",
        "metadata.labels",
        "spec.restartPolicy",
        "spec.schedulerName",
        "status.phase",
    ]
)
_RESOURCE_FIELDS = (
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
)
_HUGE_PAGES = (f"limits.{HUGE_PAGES}", f"requests.{HUGE_PAGES}")
_BYTE_DIVISORS = ("1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei")
_TOO_MANY_SOURCES = "may not have more than one field specified at a time"


class _Divisors(NamedTuple):
    """The divisors that a resourceFieldRef may have for one resource, and how an error names them."""

    resource_noun: str
    supported: Sequence[str] = _BYTE_DIVISORS
    separator: str = ", "


_DIVISORS_BY_RESOURCE = {
    "cpu": _Divisors("cpu", supported=("1m", "1"), separator=" and "),
    "memory": _Divisors("memory"),
    "ephemeral-storage": _Divisors("local ephemeral storage"),
}
_HUGE_PAGES_DIVISORS = _Divisors("hugepages")


def default_env(variables: Iterable[Document]) -> None:
    """Fills in the defaults of references in variables, as kube-apiserver."""
    for variable in variables:
        if source := variable.get("valueFrom"):
            default_downward_api_refs(source)
            if "fileKeyRef" in source:
                source["fileKeyRef"].setdefault("optional", False)


def default_downward_api_refs(source: Document) -> None:
    """Fills in the defaults of fieldRef and resourceFieldRef, in a variable or a downward API file."""
    if reference := source.get("fieldRef"):
        reference["apiVersion"] = reference.get("apiVersion") or "v1"
    if reference := source.get("resourceFieldRef"):
        reference.setdefault("divisor", "0")


def validate_env(variables: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for `env`."""
    causes = []
    for index, variable in enumerate(variables):
        causes += validate_required_text(f"{path}[{index}].name", variable.get("name", ""), env_name_errors)
        source = variable.get("valueFrom")
        if source is not None:
            causes += _validate_value_from(source, f"{path}[{index}].valueFrom", has_value=bool(variable.get("value")))
    return causes


def validate_env_from(sources: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for `envFrom`."""
    causes = []
    for index, source in enumerate(sources):
        source_path = f"{path}[{index}]"
        if prefix := source.get("prefix"):
            causes += errors_to_invalid_causes(f"{source_path}.prefix", prefix, env_name_errors(prefix))
        present = [name for name in ("configMapRef", "secretRef") if name in source]
        for kind in present:
            name = source[kind].get("name", "")
            causes += validate_required_text(f"{source_path}.{kind}.name", name, dns_subdomain_errors)
        if not present:
            causes.append(invalid(path, "", "must specify one of: `configMapRef` or `secretRef`"))
        elif len(present) > 1:
            causes.append(invalid(path, "", _TOO_MANY_SOURCES))
    return causes


def validate_env_file_volumes(spec: Document, path: str) -> list[Cause]:
    """Returns errors for variables from files, whose volume must be an emptyDir."""
    causes = []
    volumes = {volume.get("name", ""): volume for volume in spec.get("volumes", ())}
    for container, container_path in each_container(spec, path):
        for index, variable in enumerate(container.get("env", ())):
            reference = variable.get("valueFrom", {}).get("fileKeyRef")
            if reference is None:
                continue
            name_path = f"{container_path}.env[{index}].valueFrom.fileKeyRef.volumeName"
            name = reference.get("volumeName", "")
            if name not in volumes:
                causes.append(not_found(name_path, name))
            elif "emptyDir" not in volumes[name]:
                causes.append(invalid(name_path, name, "referenced volume must be of type emptyDir"))
    return causes


def _validate_value_from(source: Document, path: str, *, has_value: bool) -> list[Cause]:
    present = [name for name in _SOURCES if name in source]
    if not present:
        why = "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
        return [invalid(path, "", why)]
    causes = []
    for kind in present:
        causes += _validate_env_source_ref(kind, source[kind], f"{path}.{kind}")
    if has_value:
        causes.append(invalid(path, "", "may not be specified when `value` is not empty"))
    elif len(present) > 1:
        causes.append(invalid(path, "", _TOO_MANY_SOURCES))
    return causes


def _validate_env_source_ref(kind: str, reference: Document, path: str) -> list[Cause]:
    match kind:
        case "fieldRef":
            return validate_field_ref(reference, path, _ENV_FIELDS)
        case "resourceFieldRef":
            return validate_resource_field_ref(reference, path)
        case "fileKeyRef":
            return _validate_file_key_ref(reference, path)
    # The others are configMapKeyRef and secretKeyRef.
    name = reference.get("name", "")
    causes = errors_to_invalid_causes(f"{path}.name", name, dns_subdomain_errors(name))
    return causes + validate_required_text(f"{path}.key", reference.get("key", ""), config_key_errors)


def _validate_file_key_ref(reference: Document, path: str) -> list[Cause]:
    causes = validate_required_text(f"{path}.key", reference.get("key", ""), env_name_errors)
    causes += validate_required_text(f"{path}.volumeName", reference.get("volumeName", ""), dns_label_errors)
    if file_path := reference.get("path"):
        causes += validate_no_dot_dot_segment(file_path, f"{path}.path")
    else:
        causes.append(required(f"{path}.path"))
    return causes


def validate_field_ref(reference: Document, path: str, supported: Sequence[str]) -> list[Cause]:
    """Returns errors for a fieldRef."""
    version = reference.get("apiVersion", "")
    field = reference.get("fieldPath", "")
    field_path = f"{path}.fieldPath"
    if not version:
        return [required(f"{path}.apiVersion")]
    if not field:
        return [required(field_path)]
    if version != "v1":
        return [invalid(field_path, field, f"error converting fieldPath: unsupported pod version: {version}")]

    # A field can have a subscript: metadata.labels['app']
    map_field, bracket, key = field.removesuffix("']").partition("['")
    if map_field and bracket and field.endswith("']"):
        if map_field not in ("metadata.annotations", "metadata.labels"):
            why = f"error converting fieldPath: field label does not support subscript: {field}"
            return [invalid(field_path, field, why)]
        if map_field == "metadata.annotations":  # Their keys follow the rules for labels, but in any case of letters.
            key = key.lower()
        return errors_to_invalid_causes(path, key, label_key_errors(key))

    if field == "spec.host":  # an alias
        field = "spec.nodeName"
    if field not in _KNOWN_FIELDS:
        return [invalid(field_path, field, f"error converting fieldPath: field label not supported: {field}")]
    return [] if field in supported else [not_supported(field_path, field, supported)]


def validate_resource_field_ref(reference: Document, path: str, *, is_file: bool = False) -> list[Cause]:
    """Returns errors for a resourceFieldRef. In a volume it must name a container."""
    resource = reference.get("resource", "")
    causes = []
    if is_file and not reference.get("containerName"):
        causes.append(required(f"{path}.containerName"))
    elif not resource:
        causes.append(required(f"{path}.resource"))
    elif resource not in _RESOURCE_FIELDS and not resource.startswith(_HUGE_PAGES):
        causes.append(not_supported(f"{path}.resource", resource, _RESOURCE_FIELDS))
    return causes + _validate_divisor(resource, reference.get("divisor", "0"), f"{path}.divisor")


def _validate_divisor(resource: str, divisor: str, path: str) -> list[Cause]:
    if resource in _RESOURCE_FIELDS:
        _, _, name = resource.partition(".")  # as in "limits.cpu"
        divisors = _DIVISORS_BY_RESOURCE[name]
    elif resource.startswith(_HUGE_PAGES):
        divisors = _HUGE_PAGES_DIVISORS
    else:
        return []

    if divisor == "0" or divisor in divisors.supported:  # "0" is the default.
        return []
    listed = divisors.separator.join(divisors.supported)
    why = f"only divisor's values {listed} are supported with the {divisors.resource_noun} resource"
    return [invalid(path, resource, why)]
