"""ValidatingAdmissionPolicyBinding: where a ValidatingAdmissionPolicy applies, and what happens if it is violated.

Defines its defaults, validation and table columns.
"""

from minik8s.api import admissionregistration_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import duplicate, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import duplicate_indices, validate_one_of
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.admission_policy_spec import BINDING_COLUMNS, default_binding, validate_binding


def _validate(binding: Document) -> list[Cause]:
    return validate_binding(binding["spec"]) + _validate_actions(binding["spec"].get("validationActions", []))


def _validate_actions(actions: list[str]) -> list[Cause]:
    path = "spec.validationActions"
    causes = []
    duplicates = duplicate_indices(actions)
    for index, action in enumerate(actions):
        causes += validate_one_of(f"{path}[{index}]", action, ("Audit", "Deny", "Warn"))
        if index in duplicates:
            causes.append(duplicate(f"{path}[{index}]", action))
    if {"Deny", "Warn"} <= set(actions):
        why = "must not contain both Deny and Warn (repeating the same validation failure information in the API "
        causes.append(invalid(path, actions, why + "response and headers serves no purpose)"))
    return causes if actions else [required(path, "at least one validation action is required")]


VALIDATINGADMISSIONPOLICYBINDINGS = Resource(
    admissionregistration_v1.VALIDATINGADMISSIONPOLICYBINDINGS,
    needs_revision=True,
    categories=("api-extensions",),
    columns=BINDING_COLUMNS,
    default=default_binding,
    validate=_validate,
)
