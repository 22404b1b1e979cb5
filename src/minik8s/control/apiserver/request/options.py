"""Validates the options of a create, update or patch, with upstream's messages. Pure; called by `handler`."""

from collections.abc import Sequence

from minik8s.api import errors
from minik8s.api.errors import Cause
from minik8s.api.request import APPLY_PATCH, JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, Request, media_type
from minik8s.api.validation_causes import forbidden, invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import too_long, validate_one_of

MANAGER_LENGTH_MAX = 128
_VALIDATIONS = ("", "Ignore", "Strict", "Warn")
# Other types get the status 415 later, on which client-go falls back from CBOR to YAML.
_PLAIN_PATCHES = (JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH)


def is_apply(request: Request) -> bool:
    """Whether a patch request is a server-side apply."""
    return media_type(request.content_type) == APPLY_PATCH


def validate_write_options(request: Request) -> None:
    """Raises StatusError Invalid for invalid options."""
    options = request.options
    causes = []
    manager = options.fieldManager
    if request.verb == "patch" and not manager and is_apply(request):
        causes.append(required("fieldManager", "is required for apply patch"))
    if request.verb == "patch" and options.force is not None and media_type(request.content_type) in _PLAIN_PATCHES:
        causes.append(forbidden("force", "may not be specified for non-apply patch"))
    if len(manager.encode()) > MANAGER_LENGTH_MAX:
        causes.append(too_long("fieldManager", MANAGER_LENGTH_MAX))
    elif not manager.isprintable():
        at, char = next((at, char) for at, char in enumerate(manager) if not char.isprintable())
        causes.append(invalid("fieldManager", manager, f"invalid character U+{ord(char):04X} (at position {at})"))
    causes += validate_dry_run(options.dryRun)
    causes += validate_one_of("fieldValidation", options.fieldValidation, _VALIDATIONS)
    if causes:
        raise errors.invalid(f"{request.verb.title()}Options", "meta.k8s.io", "", causes)


def validate_dry_run(values: Sequence[str | None]) -> list[Cause]:
    """Returns a cause if the option dryRun has another value than `All`."""
    return [not_supported("dryRun", values, ["All"])] if set(values) - {"All"} else []
