"""Validation of Windows pods: their windowsOptions, and fields that only Linux or only Windows pods may have."""

import re
from collections.abc import Iterator

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.validation_causes import forbidden, invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes
from minik8s.control.apiserver.rules.podcontext import each_container

_SYSTEMS = ("linux", "windows")
_CREDENTIALS_KIB_MAX = 64
_DOMAIN_CHARS_MAX = 256
_USER_CHARS_MAX = 104
_NETBIOS = re.compile(r'[^\\/:*?"<>|.][^\\/:*?"<>|]{0,14}')  # such as CONTOSO
_LABEL = "[a-zA-Z0-9](?:[a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?"
_DOMAIN = re.compile(rf"{_LABEL}(?:\.{_LABEL})*")  # such as corp.example.com
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
# Fields of the spec and its security context, in upstream's order.
_LINUX_ONLY_POD_FIELDS = (
    "securityContext.appArmorProfile",
    "securityContext.seLinuxOptions",
    "hostUsers",
    "hostPID",
    "hostIPC",
    "securityContext.seccompProfile",
    "securityContext.fsGroup",
    "securityContext.fsGroupChangePolicy",
    "securityContext.sysctls",
    "shareProcessNamespace",
    "securityContext.runAsUser",
    "securityContext.runAsGroup",
    "securityContext.supplementalGroups",
    "securityContext.supplementalGroupsPolicy",
    "securityContext.seLinuxChangePolicy",
)
_LINUX_ONLY_CONTAINER_FIELDS = (
    "appArmorProfile",
    "seLinuxOptions",
    "seccompProfile",
    "capabilities",
    "readOnlyRootFilesystem",
    "privileged",
    "allowPrivilegeEscalation",
    "procMount",
    "runAsUser",
    "runAsGroup",
)
_NOT_FOR_WINDOWS = "cannot be set for a windows pod"
_NOT_FOR_LINUX = "windows options cannot be set for a linux pod"


def validate_os(spec: Document, path: str) -> list[Cause]:
    """Returns errors for fields that the operating system of the pod does not support."""
    name = spec["os"].get("name", "")
    if not name:
        return [required(f"{path}.os.name")]
    if name not in _SYSTEMS:
        return [not_supported(f"{path}.os", name, _SYSTEMS)]
    return list(_linux_pod_errors(spec, path) if name == "linux" else _windows_pod_errors(spec, path))


def _linux_pod_errors(spec: Document, path: str) -> Iterator[Cause]:
    for owner, owner_path in ((spec, path), *each_container(spec, path)):
        if "windowsOptions" in owner.get("securityContext", {}):
            yield forbidden(f"{owner_path}.securityContext.windowsOptions", _NOT_FOR_LINUX)


def _windows_pod_errors(spec: Document, path: str) -> Iterator[Cause]:
    for name in _LINUX_ONLY_POD_FIELDS:
        parent, _, field = name.rpartition(".")
        holder = spec.get(parent, {}) if parent else spec
        may_be_empty = field in ("hostPID", "hostIPC", "sysctls")
        if field in holder and (holder[field] or not may_be_empty):
            yield forbidden(f"{path}.{name}", _NOT_FOR_WINDOWS)
    for container, container_path in each_container(spec, path):
        context = container.get("securityContext", {})
        for name in _LINUX_ONLY_CONTAINER_FIELDS:
            if name in context:
                yield forbidden(f"{container_path}.securityContext.{name}", _NOT_FOR_WINDOWS)


def validate_host_processes(spec: Document, path: str) -> list[Cause]:
    """Returns errors for HostProcess containers: either all or none, and only with hostNetwork."""
    pod_setting = _host_process_setting(spec)
    settings = {
        container_path: _host_process_setting(container) for container, container_path in each_container(spec, path)
    }
    if not pod_setting and True not in settings.values():
        return []

    causes = []
    for container_path, setting in settings.items():
        if setting is not None and pod_setting is not None and setting != pod_setting:
            why = f"pod hostProcess value must be identical if both are specified, was {str(pod_setting).lower()}"
            causes.append(invalid(f"{container_path}.securityContext.windowsOptions.hostProcess", setting, why))
    effective = {bool(pod_setting if setting is None else setting) for setting in settings.values()}
    if effective == {True, False}:
        why = "If pod contains any hostProcess containers then all containers must be HostProcess containers"
        causes.append(invalid(path, "", why))
    if True in effective and not spec.get("hostNetwork"):
        why = "hostNetwork must be true if pod contains any hostProcess containers"
        causes.append(invalid(f"{path}.hostNetwork", False, why))
    return causes


def _host_process_setting(owner: Document) -> bool | None:
    """Returns hostProcess of a pod's spec or of a container. A container with None inherits the pod's."""
    is_host_process: bool | None = owner.get("securityContext", {}).get("windowsOptions", {}).get("hostProcess")
    return is_host_process


def validate_windows_options(context: Document, path: str) -> list[Cause]:
    """Returns errors for the windowsOptions of a security context."""
    if (options := context.get("windowsOptions")) is None:
        return []
    causes = []
    if (name := options.get("gmsaCredentialSpecName")) is not None:
        causes += errors_to_invalid_causes(f"{path}.gmsaCredentialSpecName", name, dns_subdomain_errors(name))
    if (spec := options.get("gmsaCredentialSpec")) is not None:
        spec_path = f"{path}.gmsaCredentialSpec"
        if not spec:
            causes.append(invalid(spec_path, spec, "gmsaCredentialSpec cannot be an empty string"))
        elif len(spec.encode()) > _CREDENTIALS_KIB_MAX * 1024:
            causes.append(invalid(spec_path, spec, f"gmsaCredentialSpec size must be under {_CREDENTIALS_KIB_MAX} KiB"))
    if (user := options.get("runAsUserName")) is not None:
        errors = [f"runAsUserName{error}" for error in _user_name_errors(user)]
        causes += errors_to_invalid_causes(f"{path}.runAsUserName", user, errors)
    return causes


def _user_name_errors(text: str) -> Iterator[str]:
    """Yields what is wrong with a user name such as `DOMAIN\\user`; the domain is optional.

    Each text continues a message that begins with "runAsUserName".
    """
    domain, backslash, user = text.rpartition("\\")
    if not text:
        yield " cannot be an empty string"
    elif _CONTROL.search(text):
        yield " cannot contain control characters"
    elif "\\" in domain:
        yield " cannot contain more than one backslash"
    else:
        if len(domain.encode()) >= _DOMAIN_CHARS_MAX:
            yield f"'s Domain length must be under {_DOMAIN_CHARS_MAX} characters"
        if backslash and not _NETBIOS.fullmatch(domain) and not _DOMAIN.fullmatch(domain):
            yield "'s Domain doesn't match the NetBios nor the DNS format"
        if not user:
            yield "'s User cannot be empty"
        elif len(user.encode()) > _USER_CHARS_MAX:
            yield f"'s User length must not be longer than {_USER_CHARS_MAX} characters"
        if user and not user.strip(". "):
            yield "'s User cannot contain only periods or spaces"
        if re.search(r'["/\\:;|=,+*?<>@\[\]]', user):
            yield "'s User cannot contain the following characters: \"/\\:;|=,+*?<>@[]"
