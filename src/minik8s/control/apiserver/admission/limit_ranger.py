"""The admission plugin LimitRanger: applies the defaults and limits of a namespace's LimitRanges to pods and claims."""

from collections.abc import Callable, Iterable, Mapping
from fractions import Fraction

from minik8s.api.compute_resources.resource_lists import Amounts, pod_requests_or_limits
from minik8s.api.documents import Document
from minik8s.api.syntax.quantity import parse
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin

ANNOTATION = "kubernetes.io/limit-ranger"

_Rule = Callable[[str, str, str, Amounts, Amounts], str]  # (type, resource, bound, requests, limits) → error or ""


class LimitRanger(AdmissionPlugin):
    """Sets default resource requests and limits, and rejects values outside of the LimitRanges.

    As upstream, all LimitRanges of the namespace apply, in the order of their names.
    """

    on_create = ("pods", "persistentvolumeclaims")
    on_update = ("pods/resize", "persistentvolumeclaims")

    async def mutate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Sets the defaults of containers in new pods."""
        if attributes.resource.group_resource == "pods" and not attributes.subresource:
            for limits in await attributes.reader.list("limitranges", attributes.namespace):
                _apply_default_resources(document, limits)

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Checks new pods, resized pods and PVCs. As upstream, this includes the values that an update keeps."""
        if _is_being_deleted(attributes):
            return
        limit_errors = _pod_limit_errors if attributes.resource.group_resource == "pods" else _claim_limit_errors
        for limits in await attributes.reader.list("limitranges", attributes.namespace):
            messages: list[str] = []
            for item in limits.get("spec", {}).get("limits", ()):
                messages += limit_errors(item, document)
            if errors := list(dict.fromkeys(messages)):
                raise attributes.forbidden_error(errors[0] if len(errors) == 1 else f"[{', '.join(errors)}]")


def _is_being_deleted(attributes: AdmissionAttributes) -> bool:
    """Whether the object is exempt, so that it can lose its finalizers."""
    return attributes.old is not None and "deletionTimestamp" in attributes.old["metadata"]


def _apply_default_resources(pod: Document, limits: Document) -> None:
    defaults: dict[str, Amounts] = {"requests": {}, "limits": {}}
    for item in limits.get("spec", {}).get("limits", ()):
        if item.get("type") == "Container":
            defaults["requests"] |= item.get("defaultRequest", {})
            defaults["limits"] |= item.get("default", {})
    spec, notes = pod.get("spec", {}), []
    for part, kind in (("containers", "container"), ("initContainers", "init container")):
        for container in spec.get(part, ()):
            for field in ("requests", "limits"):
                resources = container.setdefault("resources", {})
                missing = sorted(defaults[field].keys() - resources.get(field, {}).keys())
                if missing:
                    resources[field] = resources.get(field, {}) | {name: defaults[field][name] for name in missing}
                    notes.append(
                        f"{', '.join(missing)} {field.removesuffix('s')} for {kind} {container.get('name', '')}"
                    )
    if notes:
        annotations = pod["metadata"].setdefault("annotations", {})
        annotations[ANNOTATION] = f"LimitRanger plugin set: {'; '.join(notes)}"


def _pod_limit_errors(item: Document, pod: Document) -> list[str]:
    spec = pod.get("spec", {})
    rules: list[tuple[str, _Rule]] = [
        ("min", _min_constraint_error),
        ("max", _max_constraint_error),
        ("maxLimitRequestRatio", _limit_request_ratio_error),
    ]
    errors: list[str] = []
    if item.get("type") == "Pod":
        amounts = [pod_requests_or_limits(spec, part) for part in ("requests", "limits")]
        errors += _constraint_errors(item, rules, amounts)
    if item.get("type") == "Container":
        for part in ("containers", "initContainers"):
            for container in spec.get(part, ()):
                errors += _constraint_errors(item, rules, _requests_and_limits(container))
    return errors


def _claim_limit_errors(item: Document, claim: Document) -> list[str]:
    if item.get("type") != "PersistentVolumeClaim":
        return []
    amounts = [_requests_and_limits(claim.get("spec", {}))[0], {}]
    return _constraint_errors(item, [("min", _min_constraint_error), ("max", _max_request_error)], amounts)


def _requests_and_limits(holder: Document) -> list[Amounts]:
    resources = holder.get("resources", {})
    return [resources.get("requests", {}), resources.get("limits", {})]


def _constraint_errors(item: Document, rules: Iterable[tuple[str, _Rule]], amounts: list[Amounts]) -> list[str]:
    messages = []
    for part, rule in rules:
        for name, bound in sorted(item.get(part, {}).items()):
            messages.append(rule(item["type"], name, bound, *amounts))
    return [error for error in messages if error]


def _min_constraint_error(
    kind: str, name: str, bound: str, requests: Mapping[str, str], limits: Mapping[str, str]
) -> str:
    rule = f"minimum {name} usage per {kind} is {bound}"
    if name not in requests:
        return f"{rule}.  No request is specified"
    if parse(requests[name]) < parse(bound):
        return f"{rule}, but request is {requests[name]}"
    if name in limits and parse(limits[name]) < parse(bound):
        return f"{rule}, but limit is {limits[name]}"
    return ""


def _max_constraint_error(
    kind: str, name: str, bound: str, requests: Mapping[str, str], limits: Mapping[str, str]
) -> str:
    rule = f"maximum {name} usage per {kind} is {bound}"
    if name not in limits:
        return f"{rule}.  No limit is specified"
    if parse(limits[name]) > parse(bound):
        return f"{rule}, but limit is {limits[name]}"
    if name in requests and parse(requests[name]) > parse(bound):
        return f"{rule}, but request is {requests[name]}"
    return ""


def _max_request_error(kind: str, name: str, bound: str, requests: Mapping[str, str], limits: Mapping[str, str]) -> str:
    """As `_max_constraint_error`, for claims, which have no limits."""
    rule = f"maximum {name} usage per {kind} is {bound}"
    if name not in requests:
        return f"{rule}.  No request is specified"
    return f"{rule}, but request is {requests[name]}" if parse(requests[name]) > parse(bound) else ""


def _limit_request_ratio_error(
    kind: str, name: str, bound: str, requests: Mapping[str, str], limits: Mapping[str, str]
) -> str:
    rule = f"{name} max limit to request ratio per {kind} is {bound}"
    request, limit = (parse(amounts.get(name, "0")) for amounts in (requests, limits))
    if not request:
        return f"{rule}, but no request is specified or request is 0"
    if not limit:
        return f"{rule}, but no limit is specified or limit is 0"
    ratio = Fraction(limit, request)
    return f"{rule}, but provided ratio is {float(ratio):f}" if ratio > parse(bound) else ""
