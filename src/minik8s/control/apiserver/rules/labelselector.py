"""Validation of LabelSelectors, which select objects by their labels."""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import label_key_errors, label_value_errors
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes
from minik8s.control.apiserver.rules.objectmeta import validate_labels


def validate_label_selector(selector: Document, path: str) -> list[Cause]:
    """Returns errors for a LabelSelector."""
    causes = validate_labels(selector.get("matchLabels", {}), f"{path}.matchLabels")
    for index, expression in enumerate(selector.get("matchExpressions", ())):
        expression_path = f"{path}.matchExpressions[{index}]"
        operator = expression.get("operator", "")
        values = expression.get("values", ())
        match operator:
            case "In" | "NotIn":
                if not values:
                    causes.append(
                        required(f"{expression_path}.values", "must be specified when `operator` is 'In' or 'NotIn'")
                    )
            case "Exists" | "DoesNotExist":
                if values:
                    why = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
                    causes.append(forbidden(f"{expression_path}.values", why))
            case _:
                causes.append(invalid(f"{expression_path}.operator", operator, "not a valid selector operator"))
        key = expression.get("key", "")
        causes += errors_to_invalid_causes(f"{expression_path}.key", key, label_key_errors(key))
        for value_index, value in enumerate(values):
            causes += errors_to_invalid_causes(
                f"{expression_path}.values[{value_index}]", value, label_value_errors(value)
            )
    return causes
