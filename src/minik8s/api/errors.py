"""Errors of the Kubernetes API: the exception StatusError, and its conversion to and from Status documents.

The apiserver's pipeline raises it, the REST and gRPC adapters send it, and the client raises it again: the same class
on both ends. Reasons, codes and wording follow k8s.io/apimachinery/pkg/api/errors, because clients match on them.
"""

from collections.abc import Iterable, Iterator
from typing import Any

import msgspec

REASON_CODES = {
    "BadRequest": 400,
    "Unauthorized": 401,
    "Forbidden": 403,
    "NotFound": 404,
    "MethodNotAllowed": 405,
    "NotAcceptable": 406,
    "AlreadyExists": 409,
    "Conflict": 409,
    "Gone": 410,
    "Expired": 410,
    "RequestEntityTooLarge": 413,
    "UnsupportedMediaType": 415,
    "Invalid": 422,
    "TooManyRequests": 429,
    "InternalError": 500,
    "ServiceUnavailable": 503,
    "Timeout": 504,
}

NAMESPACE_TERMINATING = "NamespaceTerminating"
"""The reason of the cause that refuses new objects in a namespace that is being deleted."""

AGGREGATED_SERVER = "AggregatedServer"
"""The reason of the cause in a 5xx that an aggregated API server has caused. Every API server would answer the same."""

CAUSES_CHARS_MAX = 1 << 20
"""How long the causes in a response can be. The last one can exceed it."""


class Cause(msgspec.Struct, frozen=True):
    """One cause of an error. For validation errors: the field, and what is wrong with it."""

    reason: str  # FieldValueRequired, FieldValueInvalid, …
    message: str
    field: str = ""


class StatusError(Exception):
    """An error response of the Kubernetes API, with the fields of its Status document."""

    def __init__(
        self,
        reason: str,
        message: str,
        *,
        code: int | None = None,
        group: str = "",
        kind: str = "",
        name: str = "",
        uid: str = "",
        causes: Iterable[Cause] = (),
        retry_after_s: int = 0,
    ) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.code = REASON_CODES.get(reason, 500) if code is None else code
        self.group = group
        self.kind = kind  # the plural for 403, 404 and 409; the Kind for 422
        self.name = name
        self.uid = uid
        self.causes = tuple(causes)
        self.retry_after_s = retry_after_s
        self.is_unreachable = False  # set by a transport whose request has reached no server
        self.continue_token = ""  # for an expired list page: the token with which an inconsistent list can continue
        # Warnings of admission plugins that ran before the refusal. They are sent beside the Status document.
        self.warnings: tuple[str, ...] = ()

    def has_cause(self, reason: str) -> bool:
        """Whether one of the causes has this reason."""
        return any(cause.reason == reason for cause in self.causes)

    def status(self) -> dict[str, Any]:
        """The Status document."""
        details: dict[str, Any] = {}
        for key, value in (("name", self.name), ("group", self.group), ("kind", self.kind), ("uid", self.uid)):
            if value:
                details[key] = value
        if self.causes:
            details["causes"] = [_cause_document(cause) for cause in self.causes]
        if self.retry_after_s:
            details["retryAfterSeconds"] = self.retry_after_s
        metadata = {"continue": self.continue_token} if self.continue_token else {}
        document: dict[str, Any] = {"kind": "Status", "apiVersion": "v1", "metadata": metadata, "status": "Failure"}
        document["message"] = self.message
        if self.reason:
            document["reason"] = self.reason
        if details:
            document["details"] = details
        document["code"] = self.code
        return document


def from_status(document: dict[str, Any]) -> StatusError:
    """Returns the exception for a Status document."""
    details = document.get("details") or {}
    causes = [
        Cause(cause.get("reason", ""), cause.get("message", ""), cause.get("field", ""))
        for cause in details.get("causes") or ()
    ]
    return StatusError(
        document.get("reason", ""),
        document.get("message", ""),
        code=document.get("code", 500),
        group=details.get("group", ""),
        kind=details.get("kind", ""),
        name=details.get("name", ""),
        uid=details.get("uid", ""),
        causes=causes,
        retry_after_s=details.get("retryAfterSeconds", 0),
    )


def from_answer(code: int, body: bytes) -> StatusError:
    """Returns the exception for an HTTP error response. The body need not be a Status: proxies send their own texts."""
    try:
        return from_status(msgspec.json.decode(body, type=dict))
    except msgspec.DecodeError:
        return StatusError("", body.decode(errors="replace")[:1000], code=code)


def _cause_document(cause: Cause) -> dict[str, str]:
    document = {"reason": cause.reason, "message": cause.message, "field": cause.field}
    return {name: value for name, value in document.items() if value}


def qualified(resource: str, group: str) -> str:
    """The name of a resource with its group, as messages show it: `deployments.apps`, `pods`."""
    return f"{resource}.{group}" if group else resource


def not_found(resource: str, group: str, name: str) -> StatusError:
    """The error for an object that does not exist."""
    message = f'{qualified(resource, group)} "{name}" not found'
    return StatusError("NotFound", message, group=group, kind=resource, name=name)


def already_exists(resource: str, group: str, name: str, *, is_going: bool = False) -> StatusError:
    """The error for creating an object whose name is taken. `is_going`: the existing object is being deleted.

    Clients wait for such an object to disappear.
    """
    message = f'{qualified(resource, group)} "{name}" already exists'
    if is_going:
        message = f"object is being deleted: {message}"
    return StatusError("AlreadyExists", message, group=group, kind=resource, name=name)


def conflict(resource: str, group: str, name: str, why: str = "") -> StatusError:
    """The error for a write whose resourceVersion or uid differs from the stored object's."""
    why = why or "the object has been modified; please apply your changes to the latest version and try again"
    message = f'Operation cannot be fulfilled on {qualified(resource, group)} "{name}": {why}'
    return StatusError("Conflict", message, group=group, kind=resource, name=name)


def forbidden(resource: str, group: str, name: str, why: str) -> StatusError:
    """The error for a request that authorization or admission refuses."""
    quoted = f' "{name}"' if name else ""
    message = f"{qualified(resource, group)}{quoted} is forbidden: {why}"
    return StatusError("Forbidden", message, group=group, kind=resource, name=name)


def invalid(kind: str, group: str, name: str, causes: Iterable[Cause]) -> StatusError:
    """The error for an object that fails validation; `kind` is its Kind."""
    causes = tuple(_causes_within_limit(causes))
    messages = list(dict.fromkeys(f"{cause.field}: {cause.message}" for cause in causes))
    details = messages[0] if len(messages) == 1 else f"[{', '.join(messages)}]"
    message = f'{qualified(kind, group)} "{name}" is invalid: {details}'
    return StatusError("Invalid", message, group=group, kind=kind, name=name, causes=causes)


def _causes_within_limit(causes: Iterable[Cause]) -> Iterator[Cause]:
    """Returns the first causes, as many as fit into a response. Each may repeat a large part of the object."""
    size = 0
    for cause in causes:
        if size > CAUSES_CHARS_MAX:
            return
        size += len(cause.field) + len(cause.message)
        yield cause


def bad_request(message: str) -> StatusError:
    """The error for a malformed request."""
    return StatusError("BadRequest", message)


def unauthorized() -> StatusError:
    """The error for wrong credentials."""
    return StatusError("Unauthorized", "Unauthorized")


def method_not_allowed() -> StatusError:
    """The error for a verb that the resource does not support."""
    return StatusError("MethodNotAllowed", "the server does not allow this method on the requested resource")


def unknown_path() -> StatusError:
    """The error for a path, group, version or resource that is not served."""
    return StatusError("NotFound", "the server could not find the requested resource")


def expired(message: str) -> StatusError:
    """The error for a revision that is no longer in the history. The client must list again."""
    return StatusError("Expired", message)


def timeout(message: str, retry_after_s: int = 0) -> StatusError:
    """The error for a request that took too long. Its outcome is unknown.

    Clients retry even a write after `retry_after_s`, so set it only if the request has had no effect.
    """
    return StatusError("Timeout", message, retry_after_s=retry_after_s)


def server_unreachable(cause: str) -> StatusError:
    """The error of a transport for a request that has reached no API server. The client can retry it."""
    error = service_unavailable(f"the API server cannot be reached: {cause}")
    error.is_unreachable = True
    return error


def service_unavailable(message: str, retry_after_s: int = 1) -> StatusError:
    """The error for a request that was not executed. The client can retry it."""
    return StatusError("ServiceUnavailable", message, retry_after_s=retry_after_s)


def internal(message: str) -> StatusError:
    """The error for a bug in the server itself."""
    return StatusError("InternalError", f"Internal error occurred: {message}", causes=[Cause("", message, "")])
