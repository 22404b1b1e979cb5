"""Validation of object references: group, kind and name."""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors, path_segment_name_error
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes


def validate_reference(reference: Document, path: str) -> list[Cause]:
    """Returns errors for a reference to an object of any kind."""
    causes = []
    if "apiGroup" in reference:
        causes += errors_to_invalid_causes(
            f"{path}.apiGroup", reference["apiGroup"], dns_subdomain_errors(reference["apiGroup"])
        )
    for field in ("kind", "name"):
        text = reference.get(field, "")
        field_path = f"{path}.{field}"
        if not text:
            causes.append(required(field_path))
        elif why := path_segment_name_error(text):
            causes.append(invalid(field_path, text, why))
    return causes
