"""The admission plugin ServiceAccount: sets the service account of pods, and mounts its token into their containers.

Pods without a service account use `default`; pods with a missing one are rejected. A controller creates `default`
shortly after the namespace, so new pods wait for it for up to a second, as upstream.
"""

import hashlib
from asyncio import sleep

from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.control.apiserver.authz.node_graph import MIRROR, references_of_any_pod
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin
from minik8s.control.apiserver.rules import mountable_secrets
from minik8s.kit.data.bounded_cache import cached_for_short_texts

DEFAULT = "default"
MOUNT_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"
_VOLUME_PREFIX = "kube-api-access-"
_EXPIRATION_S = 3607  # As upstream: the odd number marks tokens without a requested lifetime in audit logs.
_ATTEMPTS = 10
_RETRY_S = 0.1
_SUFFIX_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"


class ServiceAccount(AdmissionPlugin):
    """Sets the service account, its token volume and its image pull secrets in new pods."""

    on_create = ("pods",)
    on_update = ("pods/ephemeralcontainers",)

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Forbidden if the service account does not exist."""
        if _is_mirror_pod(document) or attributes.operation != "CREATE":
            return
        spec = document["spec"]
        name = spec.get("serviceAccountName") or DEFAULT
        spec["serviceAccountName"] = spec["serviceAccount"] = name  # The deprecated field is kept for old clients.
        account = await _find_service_account(name, attributes)
        if account is None:
            raise _account_not_found_error(name, attributes)
        wants_token = spec.get("automountServiceAccountToken", account.get("automountServiceAccountToken", True))
        if wants_token:
            _mount_token_volume(spec, _VOLUME_PREFIX + _token_volume_suffix(name))
        if not spec.get("imagePullSecrets") and account.get("imagePullSecrets"):
            spec["imagePullSecrets"] = [dict(secret) for secret in account["imagePullSecrets"]]

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Forbidden if a pod uses Secrets that its service account does not list.

        That is checked only for accounts that request it. Mirror pods may use neither accounts nor Secrets.
        """
        if _is_mirror_pod(document):
            _check_mirror_pod(document, attributes)
        else:
            await _check_mountable_secrets(document, attributes)


def _check_mirror_pod(pod: Document, attributes: AdmissionAttributes) -> None:
    spec = pod["spec"]
    if spec.get("serviceAccountName"):
        raise attributes.forbidden_error("a mirror pod may not reference service accounts")
    if any(plural == "secrets" and name for plural, name in references_of_any_pod(pod)):
        raise attributes.forbidden_error("a mirror pod may not reference secrets")
    for volume in spec.get("volumes", ()):
        if any("serviceAccountToken" in source for source in volume.get("projected", {}).get("sources", ())):
            raise attributes.forbidden_error("a mirror pod may not use ServiceAccountToken volume projections")


async def _check_mountable_secrets(pod: Document, attributes: AdmissionAttributes) -> None:
    name = pod["spec"].get("serviceAccountName") or DEFAULT
    account = await _find_service_account(name, attributes)
    if account is None:
        raise _account_not_found_error(name, attributes)
    only_ephemeral = attributes.subresource == "ephemeralcontainers"
    if why := mountable_secrets.unmountable_secret_error(pod["spec"], account, only_ephemeral=only_ephemeral):
        raise attributes.forbidden_error(why)


def _account_not_found_error(name: str, attributes: AdmissionAttributes) -> StatusError:
    return attributes.forbidden_error(
        f'error looking up service account {attributes.namespace}/{name}: serviceaccount "{name}" not found'
    )


async def _find_service_account(name: str, attributes: AdmissionAttributes) -> Document | None:
    """Returns the account, or None. Only `default` is waited for, as its controller may be about to create it."""
    for attempt in range(_ATTEMPTS if name == DEFAULT else 1):
        if attempt:
            await sleep(_RETRY_S)
        if account := await attributes.reader.cached("serviceaccounts", attributes.namespace, name):
            return account
    return None


def _mount_token_volume(spec: Document, new_name: str) -> None:
    """Mounts the token into every container that has no other volume at its path."""
    volumes = spec.get("volumes") or []
    # A manifest that was exported from a cluster already has the volume.
    existing_name = next((volume["name"] for volume in volumes if volume["name"].startswith(_VOLUME_PREFIX)), "")
    containers_without_token = [
        container
        for container in (*(spec.get("initContainers") or ()), *(spec.get("containers") or ()))
        if all(mount.get("mountPath") != MOUNT_PATH for mount in container.get("volumeMounts") or ())
    ]
    for container in containers_without_token:
        mounts = container.get("volumeMounts") or []
        mount = {"name": existing_name or new_name, "readOnly": True, "mountPath": MOUNT_PATH}
        container["volumeMounts"] = [*mounts, mount]
    if containers_without_token and not existing_name:
        spec["volumes"] = [*volumes, {"name": new_name, "projected": _projected_token_source()}]


def _projected_token_source() -> Document:
    field = {"apiVersion": "v1", "fieldPath": "metadata.namespace"}
    return {
        "sources": [
            {"serviceAccountToken": {"expirationSeconds": _EXPIRATION_S, "path": "token"}},
            {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": field}]}},
        ],
        "defaultMode": 0o644,
    }


@cached_for_short_texts(1024)
def _token_volume_suffix(account: str) -> str:
    """A name suffix like generated ones, but equal for all pods of an account, so that validation can be cached."""
    digest = hashlib.sha256(account.encode()).digest()
    return "".join(_SUFFIX_ALPHABET[byte % len(_SUFFIX_ALPHABET)] for byte in digest[:5])


def _is_mirror_pod(pod: Document) -> bool:
    return MIRROR in (pod.get("metadata", {}).get("annotations") or {})
