"""The version admissionregistration.k8s.io/v1beta1: the fields of v1 with other defaults, and any side effects."""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.mutatingwebhookconfiguration import MUTATINGWEBHOOKCONFIGURATIONS
from minik8s.control.apiserver.resources.validatingwebhookconfiguration import VALIDATINGWEBHOOKCONFIGURATIONS
from minik8s.control.apiserver.rules.webhookrule import EFFECTS_OF_V1BETA1, validate_webhooks

_DEFAULTS = {
    "admissionReviewVersions": ["v1beta1"],
    "failurePolicy": "Ignore",
    "matchPolicy": "Exact",
    "sideEffects": "Unknown",
    "timeoutSeconds": 30,
}


def to_v1(configuration: Document) -> Document:
    """Converts a webhook configuration to v1."""
    webhooks = [_DEFAULTS | _without_empty_fields(webhook) for webhook in configuration.get("webhooks") or ()]
    return configuration | ({"webhooks": webhooks} if webhooks else {})


def _without_empty_fields(webhook: Document) -> Document:
    return {name: value for name, value in webhook.items() if value not in ("", [])}


def _validate(configuration: Document) -> list[Cause]:
    return validate_webhooks(configuration.get("webhooks", []), EFFECTS_OF_V1BETA1)


RESOURCES = tuple(
    older_version_resource(
        stored,
        "admissionregistration.k8s.io/v1beta1",
        to_stored=to_v1,
        validate_create=_validate,
        validate_update=lambda new, old: _validate(new),
    )
    for stored in (MUTATINGWEBHOOKCONFIGURATIONS, VALIDATINGWEBHOOKCONFIGURATIONS)
)
