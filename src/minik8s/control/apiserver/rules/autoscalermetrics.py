"""The metrics of a HorizontalPodAutoscaler: their validation, and their table column.

As upstream, the first metric source that is set is validated, whatever the type says.
"""

from collections.abc import Sequence
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, parse_api_group, path_segment_name_error
from minik8s.api.syntax.quantity import parse
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_one_of
from minik8s.control.apiserver.rules.resourcenames import validate_container_resource_name

# Metric type → its field.
SOURCES = {
    "ContainerResource": "containerResource",
    "External": "external",
    "Object": "object",
    "Pods": "pods",
    "Resource": "resource",
}
# The fields of the sources, in their order of precedence.
_SOURCE_FIELDS = ("object", "external", "pods", "resource", "containerResource")
_RESOURCE_SOURCES = ("resource", "containerResource")
_METRICS_SHOWN = 2
_UNKNOWN = "<unknown>"


def validate_metrics(metrics: Sequence[Document], path: str, *, is_old: bool) -> list[Cause]:
    """Returns errors for the metrics of an autoscaler. With `is_old`, the apiVersion of objects is not checked."""
    causes: list[Cause] = []
    for index, metric in enumerate(metrics):
        causes += _validate_metric(metric, f"{path}[{index}]", is_old=is_old)
    return causes


def _validate_metric(metric: Document, path: str, *, is_old: bool) -> list[Cause]:
    metric_type = metric.get("type", "")
    expected_field = SOURCES.get(metric_type)
    set_fields = [field for field in _SOURCE_FIELDS if field in metric]
    unsupported_type = validate_one_of(f"{path}.type", metric_type, SOURCES)

    causes = []
    if not metric_type:
        causes.append(required(f"{path}.type", "must specify a metric source type"))
    causes += unsupported_type
    if set_fields:
        first_field = set_fields[0]
        causes += _validate_source(first_field, metric[first_field], f"{path}.{first_field}", is_old=is_old)
    causes += unsupported_type  # kube-apiserver reports it twice.
    if expected_field and expected_field not in set_fields:
        causes.append(required(f"{path}.{expected_field}", "must populate information for the given metric source"))
    for field in set_fields:
        if field != expected_field and len(set_fields) > 1:
            causes.append(forbidden(f"{path}.{field}", "must populate the given metric source only"))
    return causes


def _validate_source(field: str, source: Document, path: str, *, is_old: bool) -> list[Cause]:
    causes = []
    if field == "object":
        reference = source.get("describedObject", {})
        causes += validate_cross_version_reference(
            reference, f"{path}.describedObject", needs_group=False, is_old=is_old
        )
    if field in _RESOURCE_SOURCES:
        causes += _validate_measured_resource(source, path, is_per_container=field == "containerResource")
    else:
        causes += _validate_metric_name(source.get("metric", {}).get("name", ""), f"{path}.metric.name")
    target = source.get("target", {})
    causes += _validate_target(target, f"{path}.target")
    causes += _validate_target_fits_source(field, target, f"{path}.target")
    return causes


def _validate_measured_resource(source: Document, path: str, *, is_per_container: bool) -> list[Cause]:
    causes = []
    name = source.get("name", "")
    if not name:
        causes.append(required(f"{path}.name", "must specify a resource name"))
    elif is_per_container:
        causes += validate_container_resource_name(name, f"{path}.name")
    if is_per_container:
        if container := source.get("container"):
            causes += errors_to_invalid_causes(f"{path}.container", container, dns_label_errors(container))
        else:
            causes.append(required(f"{path}.container", "must specify a container"))
    return causes


def _validate_metric_name(name: str, path: str) -> list[Cause]:
    if not name:
        return [required(path, "must specify a metric name")]
    error = path_segment_name_error(name)
    return [invalid(path, name, error)] if error else []


def _validate_target(target: Document, path: str) -> list[Cause]:
    causes = []
    target_type = target.get("type", "")
    if not target_type:
        causes.append(required(f"{path}.type", "must specify a metric target type"))
    if target_type not in ("Utilization", "Value", "AverageValue"):
        causes.append(invalid(f"{path}.type", target_type, "must be either Utilization, Value, or AverageValue"))
    for field in ("value", "averageValue"):
        if target.get(field) is not None and parse(str(target[field])) <= 0:
            causes.append(invalid(f"{path}.{field}", target[field], "must be positive"))
    utilization = target.get("averageUtilization")
    if utilization is not None and utilization <= 0:
        causes.append(invalid(f"{path}.averageUtilization", utilization, "must be greater than 0"))
    return causes


def _validate_target_fits_source(field: str, target: Document, path: str) -> list[Cause]:
    """Returns an error unless the target sets one of the amounts that this kind of source supports."""
    has_value = target.get("value") is not None
    has_average = target.get("averageValue") is not None
    has_utilization = target.get("averageUtilization") is not None
    match field:
        case "object" if not has_average and not has_value:
            return [required(f"{path}.averageValue", "must set either a target value or averageValue")]
        case "external" if not has_average and not has_value:
            return [required(f"{path}.averageValue", "must set either a target value for metric or a per-pod target")]
        case "external" if has_average and has_value:
            return [forbidden(f"{path}.value", "may not set both a target value for metric and a per-pod target")]
        case "pods" if not has_average:
            return [required(f"{path}.averageValue", "must specify a positive target averageValue")]
        case "resource" | "containerResource" if not has_utilization and not has_average:
            return [
                required(f"{path}.averageUtilization", "must set either a target raw value or a target utilization")
            ]
        case "resource" | "containerResource" if has_utilization and has_average:
            return [forbidden(f"{path}.averageValue", "may not set both a target raw value and a target utilization")]
    return []


def validate_cross_version_reference(target: Document, path: str, *, needs_group: bool, is_old: bool) -> list[Cause]:
    """Returns errors for the reference to an object. With `is_old`, its apiVersion is not checked."""
    causes = []
    for field in ("kind", "name"):
        if not (text := target.get(field, "")):
            causes.append(required(f"{path}.{field}"))
        elif error := path_segment_name_error(text):
            causes.append(invalid(f"{path}.{field}", text, error))
    version = target.get("apiVersion", "")
    if not is_old and (error := _api_version_error(version, needs_group=needs_group)):
        causes.append(invalid(f"{path}.apiVersion", version, error))
    return causes


def _api_version_error(version: str, *, needs_group: bool) -> str:
    try:
        group = parse_api_group(version)
    except ValueError as error:
        return str(error)
    return "apiVersion must specify API group" if needs_group and not group else ""


def has_invalid_object_api_version(metrics: Sequence[Document]) -> bool:
    """Whether a metric refers to an object with an invalid apiVersion."""
    for metric in metrics:
        if "object" in metric and metric.get("type") == "Object":
            version = metric["object"].get("describedObject", {}).get("apiVersion", "")
            if _api_version_error(version, needs_group=False):
                return True
    return False


def targets_cell(metrics: Sequence[Document], current: Sequence[Document]) -> str:
    """Returns the table cell with current and target values: `cpu: 12%/80%, 1/5`."""
    texts = []
    for index, metric in enumerate(metrics):
        status = current[index] if index < len(current) else {}
        texts.append(_format_metric(metric, status))
    cell = ", ".join(texts[:_METRICS_SHOWN])
    if len(texts) > _METRICS_SHOWN:
        cell += f" + {len(texts) - _METRICS_SHOWN} more..."
    return cell or "<none>"


def _format_metric(metric: Document, status: Document) -> str:
    field = SOURCES.get(metric.get("type", ""))
    if field is None:
        return "<unknown type>"
    source = metric.get(field, {})
    current = status.get(field, {}).get("current", {})
    target = source.get("target", {})
    if "averageValue" in target:
        suffix = " (avg)" if field in ("external", "object") else ""
        text = f"{current.get('averageValue', _UNKNOWN)}/{target['averageValue']}{suffix}"
    elif field in _RESOURCE_SOURCES:
        text = f"{_format_utilization(current, _UNKNOWN)}/{_format_utilization(target, '<auto>')}"
    else:
        text = f"{current.get('value', _UNKNOWN)}/{target.get('value', _UNKNOWN)}"
    return f"{source.get('name', '')}: {text}" if field in _RESOURCE_SOURCES else text


def _format_utilization(values: dict[str, Any], placeholder: str) -> str:
    return f"{values['averageUtilization']}%" if "averageUtilization" in values else placeholder
