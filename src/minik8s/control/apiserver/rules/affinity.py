"""Validation of a pod's node affinity, pod affinity and topology spread; merges matchLabelKeys into selectors."""

from collections import Counter

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, dns_subdomain_errors, label_key_errors, label_value_errors
from minik8s.api.validation_causes import duplicate, forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_one_of
from minik8s.control.apiserver.rules.labelselector import validate_label_selector

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
_POSITIVE = "must be greater than zero"


def validate_affinity(affinity: Document, path: str) -> list[Cause]:
    """Returns errors for the affinity of a pod."""
    causes = _validate_node_affinity(affinity.get("nodeAffinity", {}), f"{path}.nodeAffinity")
    causes += _validate_pod_affinity(affinity.get("podAffinity", {}), f"{path}.podAffinity")
    causes += _validate_pod_affinity(affinity.get("podAntiAffinity", {}), f"{path}.podAntiAffinity")
    return causes


def _validate_node_affinity(affinity: Document, path: str) -> list[Cause]:
    causes = []
    if _REQUIRED in affinity:
        causes += validate_node_selector(affinity[_REQUIRED], f"{path}.{_REQUIRED}")
    for index, weighted in enumerate(affinity.get(_PREFERRED, ())):
        term_path = f"{path}.{_PREFERRED}[{index}]"
        causes += _validate_weight(weighted, term_path)
        term = weighted.get("preference", {})
        causes += _validate_node_selector_term(term, f"{term_path}.preference", is_required=False)
    return causes


def _validate_pod_affinity(affinity: Document, path: str) -> list[Cause]:
    causes = []
    for index, term in enumerate(affinity.get(_REQUIRED, ())):
        causes += _validate_pod_affinity_term(term, f"{path}.{_REQUIRED}[{index}]")
    for index, weighted in enumerate(affinity.get(_PREFERRED, ())):
        term_path = f"{path}.{_PREFERRED}[{index}]"
        causes += _validate_weight(weighted, term_path)
        causes += _validate_pod_affinity_term(weighted.get("podAffinityTerm", {}), f"{term_path}.podAffinityTerm")
    return causes


def _validate_weight(term: Document, path: str) -> list[Cause]:
    weight = term.get("weight", 0)
    return [] if 1 <= weight <= 100 else [invalid(f"{path}.weight", weight, "must be in the range 1-100")]


def _validate_pod_affinity_term(term: Document, path: str) -> list[Cause]:
    causes = []
    for name in ("labelSelector", "namespaceSelector"):
        if name in term:
            causes += validate_label_selector(term[name], f"{path}.{name}")
    for name in term.get("namespaces", ()):
        causes += errors_to_invalid_causes(f"{path}.namespace", name, dns_label_errors(name))
    causes += _validate_label_keys(term, path)
    key = term.get("topologyKey", "")
    key_path = f"{path}.topologyKey"
    if not key:
        causes.append(required(key_path, "can not be empty"))
    return causes + errors_to_invalid_causes(key_path, key, label_key_errors(key))


def validate_node_selector(selector: Document, path: str) -> list[Cause]:
    """Returns errors for a NodeSelector."""
    terms = selector.get("nodeSelectorTerms")
    terms_path = f"{path}.nodeSelectorTerms"
    if not terms:
        return [required(terms_path, "must have at least one node selector term")]
    causes = []
    for index, term in enumerate(terms):
        if term:
            causes += _validate_node_selector_term(term, f"{terms_path}[{index}]", is_required=True)
    return causes


def _validate_node_selector_term(term: Document, path: str, *, is_required: bool) -> list[Cause]:
    causes = []
    for index, requirement in enumerate(term.get("matchExpressions", ())):
        requirement_path = f"{path}.matchExpressions[{index}]"
        causes += _validate_requirement(requirement, requirement_path)
        if is_required:  # As upstream, values are not checked in preferred terms.
            for value_index, value in enumerate(requirement.get("values", ())):
                causes += errors_to_invalid_causes(
                    f"{requirement_path}.values[{value_index}]", value, label_value_errors(value)
                )
    for index, requirement in enumerate(term.get("matchFields", ())):
        causes += _validate_field_requirement(requirement, f"{path}.matchFields[{index}]")
    return causes


def _validate_requirement(requirement: Document, path: str) -> list[Cause]:
    operator = requirement.get("operator", "")
    values = requirement.get("values", [])
    key = requirement.get("key", "")
    values_path = f"{path}.values"
    causes = []
    match operator:
        case "In" | "NotIn":
            if not values:
                causes.append(required(values_path, "must be specified when `operator` is 'In' or 'NotIn'"))
        case "Exists" | "DoesNotExist":
            if values:
                causes.append(
                    forbidden(values_path, "may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
                )
        case "Gt" | "Lt":
            if len(values) != 1:
                causes.append(required(values_path, "must be specified single value when `operator` is 'Lt' or 'Gt'"))
        case _:
            causes.append(invalid(f"{path}.operator", operator, "not a valid selector operator"))
    return causes + errors_to_invalid_causes(f"{path}.key", key, label_key_errors(key))


def _validate_field_requirement(requirement: Document, path: str) -> list[Cause]:
    operator = requirement.get("operator", "")
    key = requirement.get("key", "")
    causes = []
    if operator not in ("In", "NotIn"):
        causes.append(invalid(f"{path}.operator", operator, "not a valid selector operator"))
    elif len(requirement.get("values", ())) != 1:
        why = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
        causes.append(required(f"{path}.values", why))
    if key != "metadata.name":
        return [*causes, invalid(f"{path}.key", key, "not a valid field selector key")]
    for index, value in enumerate(requirement.get("values", ())):
        causes += errors_to_invalid_causes(f"{path}.values[{index}]", value, dns_subdomain_errors(value))
    return causes


def validate_topology_spread(constraints: list[Document], path: str) -> list[Cause]:
    """Returns errors for topologySpreadConstraints."""
    causes = []
    identities = [
        (constraint.get("topologyKey", ""), constraint.get("whenUnsatisfiable", "")) for constraint in constraints
    ]
    last_index = {identity: index for index, identity in enumerate(identities)}  # All before the last are duplicates.
    for index, constraint in enumerate(constraints):
        constraint_path = f"{path}[{index}]"
        key, action = identities[index]
        if (skew := constraint.get("maxSkew", 0)) <= 0:
            causes.append(invalid(f"{constraint_path}.maxSkew", skew, _POSITIVE))
        if not key:
            causes.append(required(f"{constraint_path}.topologyKey", "can not be empty"))
        causes += validate_one_of(f"{constraint_path}.whenUnsatisfiable", action, ("DoNotSchedule", "ScheduleAnyway"))
        if last_index[identities[index]] != index:
            causes.append(duplicate(f"{constraint_path}.{{topologyKey, whenUnsatisfiable}}", f"{{{key}, {action}}}"))
        if "minDomains" in constraint:
            causes += _validate_min_domains(constraint["minDomains"], action, f"{constraint_path}.minDomains")
        for name in ("nodeAffinityPolicy", "nodeTaintsPolicy"):
            if name in constraint:
                causes += validate_one_of(f"{constraint_path}.{name}", constraint[name], ("Honor", "Ignore"))
        causes += _validate_label_keys(constraint, constraint_path)
        if "labelSelector" in constraint:
            causes += validate_label_selector(constraint["labelSelector"], f"{constraint_path}.labelSelector")
    return causes


def _validate_min_domains(count: int, action: str, path: str) -> list[Cause]:
    causes = [] if count > 0 else [invalid(path, count, _POSITIVE)]
    if action != "DoNotSchedule":
        why = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}"
        causes.append(invalid(path, count, why))
    return causes


def _validate_label_keys(term: Document, path: str) -> list[Cause]:
    """Returns errors for matchLabelKeys and mismatchLabelKeys."""
    causes = []
    selector = term.get("labelSelector")
    for field in ("matchLabelKeys", "mismatchLabelKeys"):
        if not term.get(field):
            continue
        if selector is None:
            causes.append(forbidden(f"{path}.{field}", "must not be specified when labelSelector is not set"))
            continue
        for index, key in enumerate(term[field]):
            causes += errors_to_invalid_causes(f"{path}.{field}[{index}]", key, label_key_errors(key))
    return causes + _validate_label_key_overlaps(term, path)


def _validate_label_key_overlaps(term: Document, path: str) -> list[Cause]:
    """Returns errors for keys of matchLabelKeys that are also in the selector, or in mismatchLabelKeys.

    The keys have already been merged into the selector. So a key that is in it twice is also in the client's selector.
    """
    match_keys = term.get("matchLabelKeys")
    if not match_keys:
        return []
    causes = []
    selector_keys = _repeated_keys(term.get("labelSelector") or {})
    last_index = {key: index for index, key in enumerate(match_keys) if key in selector_keys}
    for key, index in last_index.items():
        causes.append(invalid(f"{path}[{index}]", key, "exists in both matchLabelKeys and labelSelector"))
    mismatch_keys = set(term.get("mismatchLabelKeys", ()))
    for index, key in enumerate(match_keys):
        if key in mismatch_keys:
            why = "exists in both matchLabelKeys and mismatchLabelKeys"
            causes.append(invalid(f"{path}.matchLabelKeys[{index}]", key, why))
    return causes


def _repeated_keys(selector: Document) -> set[str]:
    mentions = Counter(requirement.get("key", "") for requirement in selector.get("matchExpressions", ()))
    mentions.update(selector.get("matchLabels", {}).keys())
    return {key for key, count in mentions.items() if count > 1}


def merge_label_keys(spec: Document, labels: dict[str, str]) -> None:
    """Adds the requirements of matchLabelKeys and mismatchLabelKeys to the label selectors of a new pod."""
    for term in (*_pod_affinity_terms(spec.get("affinity", {})), *spec.get("topologySpreadConstraints", ())):
        selector = term.get("labelSelector")
        if selector is None:
            continue  # A missing selector matches no pod.
        added = []
        for field, operator in (("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")):
            keys = [key for key in term.get(field, ()) if key in labels]
            added += [{"key": key, "operator": operator, "values": [labels[key]]} for key in keys]
        if added:
            selector["matchExpressions"] = [*selector.get("matchExpressions", ()), *added]


def _pod_affinity_terms(affinity: Document) -> list[Document]:
    """Returns the preferred and the required terms of pod affinity and anti-affinity."""
    terms = []
    for name in ("podAffinity", "podAntiAffinity"):
        pod_affinity = affinity.get(name, {})
        terms += [weighted.get("podAffinityTerm", {}) for weighted in pod_affinity.get(_PREFERRED, ())]
        terms += pod_affinity.get(_REQUIRED, ())
    return terms
