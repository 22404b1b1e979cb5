"""Reads registry credentials from the Secrets in a pod's `imagePullSecrets`. Pure.

As upstream, an entry applies to a registry, or to a path in it. Its host may have wildcards, each within one label.
Longer entries come first, and all entries that match are tried.
"""

import contextlib
from collections.abc import Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

import msgspec

from minik8s.api.core_v1 import Pod, Secret
from minik8s.api.syntax import image_names
from minik8s.api.syntax.docker_auth import decode_auth_field
from minik8s.node.kubelet.spec.configmap_secret_refs import ObjectReference, data_as_bytes, secret_reference
from minik8s.wire.cri.api_pb2 import AuthConfig

_DOCKER_HUB_ENTRY = "index.docker.io"  # as `docker login` and kubectl write it


class RegistryLogin(NamedTuple):
    """A user name and password for a registry, and the uid of the Secret that contains them."""

    auth: AuthConfig
    secret: str


class _DockerConfigEntry(msgspec.Struct):
    """The credentials for one registry in a Docker configuration file."""

    username: str = ""
    password: str = ""
    auth: str = ""  # both, as base64 of NAME:PASSWORD


class _DockerConfigJson(msgspec.Struct):
    """The content of a `.dockerconfigjson` key, by registry."""

    auths: dict[str, _DockerConfigEntry] = {}


def pull_secret_references(pod: Pod) -> list[ObjectReference]:
    return [secret_reference(named.name) for named in pod.spec.imagePullSecrets or () if named.name]


def logins_for_image(image: str, secrets: Iterable[Secret]) -> list[RegistryLogin]:
    """Returns the credentials to try for an image, in this order. Secrets that cannot be parsed are skipped."""
    place = image_repository(image)
    matches = [
        (
            entry,
            RegistryLogin(AuthConfig(username=name, password=password), (each.metadata and each.metadata.uid) or ""),
        )
        for each in secrets
        for entry, login in _docker_config_entries(each).items()
        if _matches_repository(_registry_location(entry), place)
        for name, password in _decode_credentials(login)
    ]
    return [login for _, login in sorted(matches, key=lambda pair: _registry_location(pair[0]), reverse=True)]


def _docker_config_entries(pull_secret: Secret) -> Mapping[str, _DockerConfigEntry]:
    content = data_as_bytes(pull_secret)
    try:
        if pull_secret.type == "kubernetes.io/dockercfg":
            return msgspec.json.decode(content.get(".dockercfg", b"{}"), type=dict[str, _DockerConfigEntry])
        return msgspec.json.decode(content.get(".dockerconfigjson", b"{}"), type=_DockerConfigJson).auths
    except msgspec.DecodeError:
        return {}


def _decode_credentials(login: _DockerConfigEntry) -> Iterator[tuple[str, str]]:
    if login.auth:  # `auth` takes precedence, as upstream.
        with contextlib.suppress(ValueError):
            yield decode_auth_field(login.auth)
    elif login.username:
        yield login.username, login.password


def image_repository(image: str) -> str:
    """Returns the name of an image with its registry, without tag and digest."""
    name, _ = image_names.split_tag(image)
    first = name.partition("/")[0]
    has_registry = "/" in name and (first == "localhost" or "." in first or ":" in first)
    return name if has_registry else f"{image_names.DEFAULT_DOMAIN}/{name}"


def _registry_location(entry: str) -> str:
    """Returns the host and path of an entry, without the version of the registry API."""
    host, slash, path = entry.removeprefix("https://").removeprefix("http://").partition("/")
    if path.partition("/")[0] in ("v1", "v2"):
        path = path.partition("/")[2]
    return (host + slash + path).rstrip("/")


def _matches_repository(location: str, repository: str) -> bool:
    wanted_host, _, wanted_path = location.partition("/")
    host, _, path = repository.partition("/")
    if host == image_names.DEFAULT_DOMAIN and wanted_host == _DOCKER_HUB_ENTRY:
        wanted_host = host
    name, _, port = host.partition(":")
    wanted_name, _, wanted_port = wanted_host.partition(":")
    labels, wanted_labels = name.split("."), wanted_name.split(".")
    return (
        port == wanted_port
        and path.startswith(wanted_path)
        and len(labels) == len(wanted_labels)
        and all(map(fnmatchcase, labels, wanted_labels))
    )
