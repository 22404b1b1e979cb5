"""Secret: confidential data, such as passwords and keys. Defines its defaults, validation and table columns."""

import base64
import binascii

import msgspec

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import config_key_errors
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    forbidden,
    invalid,
    required,
    too_long,
    validate_immutable,
)
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.table_columns import AGE, NAME, Column
from minik8s.kit.crypto.keypair import key_pair_error

SIZE_BYTES_MAX = 1024 * 1024
_OF_ACCOUNTS = "kubernetes.io/service-account-token"
_OF_SERVERS = "kubernetes.io/tls"
_ACCOUNT_NAME = "kubernetes.io/service-account.name"
# Type of a Secret → required keys.
_REQUIRED = {
    "kubernetes.io/dockercfg": (".dockercfg",),
    "kubernetes.io/dockerconfigjson": (".dockerconfigjson",),
    _OF_SERVERS: ("tls.crt", "tls.key"),
}


def _set_defaults(secret: Document) -> None:
    secret["type"] = secret.get("type") or "Opaque"
    if texts := secret.pop("stringData", None):  # Write-only: merged into `data`.
        data = secret.setdefault("data", {})
        data.update({key: base64.b64encode(text.encode()).decode() for key, text in texts.items()})


def _validate(secret: Document) -> list[Cause]:
    causes = []
    data = secret.get("data", {})
    for key in data:
        causes += errors_to_invalid_causes(f"data[{key}]", key, config_key_errors(key))
    if sum(len(value) * 3 // 4 for value in data.values()) > SIZE_BYTES_MAX:
        causes.append(too_long("data", SIZE_BYTES_MAX))
    return causes + _validate_type(secret, data)


def _validate_type(secret: Document, data: dict[str, str]) -> list[Cause]:
    kind = secret["type"]
    if kind == _OF_ACCOUNTS and not secret["metadata"].get("annotations", {}).get(_ACCOUNT_NAME):
        return [required(f"metadata.annotations[{_ACCOUNT_NAME}]")]
    if kind == "kubernetes.io/basic-auth" and not {"username", "password"} & set(data):
        return [required("data[username]"), required("data[password]")]
    if kind == "kubernetes.io/ssh-auth" and not data.get("ssh-privatekey"):
        return [required("data[ssh-privatekey]")]
    causes = [required(f"data[{key}]") for key in _REQUIRED.get(kind, ()) if key not in data]
    if not causes and kind.startswith("kubernetes.io/dockerc"):
        key = _REQUIRED[kind][0]
        if not _is_json(data[key]):
            causes.append(invalid(f"data[{key}]", "<secret contents redacted>", "invalid character in JSON"))
    return causes


def _is_json(encoded: str) -> bool:
    try:
        msgspec.json.decode(base64.b64decode(encoded), type=dict)
    except (msgspec.DecodeError, UnicodeDecodeError, binascii.Error, RecursionError):
        return False
    return True


def _collect_warnings(secret: Document, old: Document | None) -> list[str]:
    if secret["type"] != _OF_SERVERS:
        return []
    certificate, key = (base64.b64decode(secret["data"][name]) for name in _REQUIRED[_OF_SERVERS])
    return [error] if (error := key_pair_error(certificate, key)) else []


def _validate_update(new: Document, old: Document) -> list[Cause]:
    causes = validate_immutable("type", new["type"], old.get("type"))
    if old.get("immutable"):
        why = "field is immutable when `immutable` is set"
        causes += [forbidden(field, why) for field in ("immutable", "data") if new.get(field) != old.get(field)]
    return causes


def _selectable_fields(secret: Document) -> dict[str, str]:
    return {"type": secret.get("type", "")}


SECRETS = Resource(
    core_v1.SECRETS,
    columns=(
        NAME,
        Column("Type", description="What the keys mean, to those who know the type."),
        Column("Data", description="How many keys there are."),
        AGE,
    ),
    cells=lambda secret, now_s: [secret.get("type", ""), len(secret.get("data", ()))],
    default=_set_defaults,
    validate=_validate,
    warn=_collect_warnings,
    validate_update=_validate_update,
    fields=_selectable_fields,
    has_generation=False,
)
