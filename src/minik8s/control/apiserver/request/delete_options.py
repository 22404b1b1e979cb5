"""Parses and validates DeleteOptions, with upstream's messages.

Used by the write pipeline, and shown to webhooks and policies. `writes/deletion` applies them.
"""

import json
from typing import Any

import msgspec

from minik8s.api import errors
from minik8s.api.request import Request
from minik8s.control.apiserver.bodies import decoding
from minik8s.control.apiserver.request.options import parse_boolean_parameter

ORPHAN = "orphan"
FOREGROUND = "foregroundDeletion"
POLICIES = {"Orphan": ORPHAN, "Foreground": FOREGROUND, "Background": ""}


class Preconditions(msgspec.Struct):
    """The uid and resourceVersion that an object must have, or else it is not deleted."""

    uid: str | None = None
    resourceVersion: str | None = None


class DeleteOptions(msgspec.Struct):
    """The metav1.DeleteOptions of a delete request."""

    kind: str = ""
    apiVersion: str = ""
    gracePeriodSeconds: int | None = None
    preconditions: Preconditions | None = None
    propagationPolicy: str | None = None
    orphanDependents: bool | None = None
    dryRun: list[str] | None = None


def parse(request: Request) -> DeleteOptions:
    """Returns the options in the body of a request, or else in its query. Raises StatusError BadRequest, Invalid."""
    if request.body:
        options = _read_options(request)
    else:
        options = _options_of_query(request)
    if options.propagationPolicy is not None and options.orphanDependents is not None:
        value = json.dumps(options.propagationPolicy)
        raise _invalid_option_error(
            "propagationPolicy", f"{value}: orphanDependents and deletionPropagation cannot be both set"
        )
    if options.propagationPolicy not in (None, *POLICIES):
        supported = '"Foreground", "Background", "Orphan", "nil"'
        raise _unsupported_value_error("propagationPolicy", options.propagationPolicy or "", supported)
    if set(options.dryRun or ()) - {"All"}:
        raise _unsupported_value_error("dryRun", options.dryRun, '"All"')
    return options


def _read_options(request: Request) -> DeleteOptions:
    tree = decoding.parse_body_unchecked(request.body, request.content_type, "DeleteOptions")
    api_version, kind = tree.get("apiVersion") or "v1", tree.get("kind") or "DeleteOptions"
    if kind != "DeleteOptions":
        scheme = '"k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme/register.go:27"'
        raise errors.bad_request(f'no kind "{kind}" is registered for version "{api_version}" in scheme {scheme}')
    try:
        return msgspec.convert(tree, DeleteOptions)
    except msgspec.ValidationError as error:
        raise errors.bad_request(
            f"the object provided is unrecognized (must be of type DeleteOptions): {error}"
        ) from None


def _options_of_query(request: Request) -> DeleteOptions:
    query = request.query
    grace = query.get("gracePeriodSeconds")
    if grace is not None and not grace.removeprefix("-").isdigit():
        raise errors.bad_request(f'strconv.ParseInt: parsing "{grace}": invalid syntax')
    orphan = query.get("orphanDependents")
    return DeleteOptions(
        gracePeriodSeconds=int(grace) if grace is not None else None,
        propagationPolicy=query.get("propagationPolicy"),
        orphanDependents=None if orphan is None else parse_boolean_parameter(orphan),
    )


def _invalid_option_error(field: str, why: str) -> Exception:
    cause = errors.Cause("FieldValueInvalid", f"Invalid value: {why}", field)
    return errors.invalid("DeleteOptions", "meta.k8s.io", "", [cause])


def _unsupported_value_error(field: str, value: Any, supported: str) -> Exception:
    message = f"Unsupported value: {json.dumps(value)}: supported values: {supported}"
    return errors.invalid("DeleteOptions", "meta.k8s.io", "", [errors.Cause("FieldValueNotSupported", message, field)])
