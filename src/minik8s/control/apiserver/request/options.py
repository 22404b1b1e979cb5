"""Validates the query parameters of writes: dryRun, fieldManager, fieldValidation, force. Pure.

Called by `handler` for every write, and for the `export` of a get; the messages are upstream's. Deletions have further
options (`delete_options`).
"""

import json
from collections.abc import Iterable, Mapping

from minik8s.api import errors
from minik8s.api.errors import Cause
from minik8s.api.request import APPLY_PATCH, JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, Request

MANAGER_LENGTH_MAX = 128
_VALIDATIONS = ("", "Ignore", "Strict", "Warn")
# Other types get the status 415 later, on which client-go falls back from CBOR to YAML.
_PLAIN_PATCHES = (JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH)
_KINDS = {"create": "CreateOptions", "update": "UpdateOptions", "patch": "PatchOptions"}


def parse_boolean_parameter(text: str) -> bool:
    """Parses a boolean parameter. As upstream, every value except `false` and `0` is true."""
    return text.lower() != "false" and text != "0"


def is_true(query: Mapping[str, str], name: str) -> bool:
    """Whether a query has this boolean parameter, and it is true."""
    return name in query and parse_boolean_parameter(query[name])


def is_apply(request: Request) -> bool:
    """Whether a patch request is a server-side apply."""
    return _media_type(request) == APPLY_PATCH


def _media_type(request: Request) -> str:
    return request.content_type.partition(";")[0].strip().lower()


def validate_write_options(request: Request) -> None:
    """Raises StatusError Invalid for invalid options."""
    query = request.query
    causes = _unsupported_value_errors("dryRun", query["dryRun"], ("All",), is_list=True) if "dryRun" in query else []
    if request.verb in _KINDS:
        causes += _field_manager_errors(request)
        causes += _unsupported_value_errors("fieldValidation", query.get("fieldValidation", ""), _VALIDATIONS)
    if causes:
        raise errors.invalid(_KINDS.get(request.verb, "DeleteOptions"), "meta.k8s.io", "", causes)


def _field_manager_errors(request: Request) -> list[Cause]:
    manager = request.query.get("fieldManager", "")
    if len(manager.encode()) > MANAGER_LENGTH_MAX:
        why = f"Too long: may not be more than {MANAGER_LENGTH_MAX} bytes"
        return [Cause("FieldValueTooLong", why, "fieldManager")]
    if not manager.isprintable():
        at, char = next((at, char) for at, char in enumerate(manager) if not char.isprintable())
        why = f"Invalid value: {json.dumps(manager)}: invalid character U+{ord(char):04X} (at position {at})"
        return [Cause("FieldValueInvalid", why, "fieldManager")]
    if request.verb == "patch" and is_apply(request):
        required = Cause("FieldValueRequired", "Required value: is required for apply patch", "fieldManager")
        return [] if manager else [required]
    if request.verb == "patch" and "force" in request.query and _media_type(request) in _PLAIN_PATCHES:
        return [Cause("FieldValueForbidden", "Forbidden: may not be specified for non-apply patch", "force")]
    return []


def _unsupported_value_errors(
    field: str, value: str, supported: Iterable[str], *, is_list: bool = False
) -> list[Cause]:
    if value in supported:
        return []
    shown = json.dumps([value] if is_list else value)
    listed = ", ".join(f'"{each}"' for each in supported)
    return [Cause("FieldValueNotSupported", f"Unsupported value: {shown}: supported values: {listed}", field)]


def refuse_export(request: Request) -> None:
    """Raises StatusError BadRequest if a get has the parameter `export`, whose clients expect a cleaned object."""
    if is_true(request.query, "export"):
        raise errors.bad_request("the export parameter, deprecated since v1.14, is no longer supported")
