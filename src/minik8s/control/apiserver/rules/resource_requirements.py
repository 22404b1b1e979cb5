"""Validation of the resources of containers and pods: requests, limits and device claims."""

from collections.abc import Callable, Mapping
from functools import lru_cache

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors
from minik8s.api.syntax.quantity import integer_value, parse
from minik8s.api.validation_causes import duplicate, forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, not_found
from minik8s.control.apiserver.rules.resourcenames import (
    COMPUTE,
    HUGE_PAGES,
    is_overcommit_allowed,
    validate_container_resource_name,
    validate_pod_level_resource_name,
    validate_quantity,
)

_SHOWN_MAX = 100  # the number of valid names in a message
_WHOLE_CLAIM = ""  # in place of the name of a request, for an entry that names none
_NameRule = Callable[[str, str], list[Cause]]  # (name of a resource, path)


def validate_resources(resources: Document, path: str, claims: frozenset[str] = frozenset()) -> list[Cause]:
    """Returns errors for the resources of a container. `claims` are the names of the pod's resourceClaims."""
    if not resources:
        return []
    causes = _validate_requirements(resources, path, validate_container_resource_name)
    return causes + _validate_claims(resources, path, claims)


def validate_pod_level_resources(resources: Document, path: str, claims: frozenset[str]) -> list[Cause]:
    """Returns errors for pod-level resources, without comparing them with those of containers."""
    causes = []
    if "claims" in resources:
        causes.append(forbidden(f"{path}.claims", "claims may not be set for Resources at pod-level"))
    causes += _validate_requirements(resources, path, validate_pod_level_resource_name)
    return causes + _validate_claims(resources, path, claims)


def _validate_requirements(resources: Document, path: str, validate_name: _NameRule) -> list[Cause]:
    limits = resources.get("limits", {})
    requests = resources.get("requests", {})
    causes = _validate_quantities(limits, f"{path}.limits", validate_name)
    for name, amount in requests.items():
        request_path = f"{path}.requests[{name}]"
        causes += validate_name(name, request_path) + validate_quantity(name, amount, request_path)
        causes += _validate_request(name, amount, limits, path)
        causes += _validate_huge_pages(name, amount, request_path)
    names = limits.keys() | requests.keys()
    if any(name.startswith(HUGE_PAGES) for name in names) and not names & set(COMPUTE):
        causes.append(forbidden(path, "HugePages require cpu or memory"))
    return causes


def _validate_quantities(amounts: Mapping[str, str], path: str, validate_name: _NameRule) -> list[Cause]:
    causes = []
    for name, amount in amounts.items():
        amount_path = f"{path}[{name}]"
        causes += validate_name(name, amount_path)
        causes += validate_quantity(name, amount, amount_path)
        causes += _validate_huge_pages(name, amount, amount_path)
    return causes


def _validate_request(name: str, amount: str, limits: Mapping[str, str], path: str) -> list[Cause]:
    limit = limits.get(name)
    if limit is None:
        why = "Limit must be set for non overcommitable resources"
        return [] if is_overcommit_allowed(name) else [required(f"{path}.limits", why)]
    if amount == limit:  # the usual case, which needs no parsing
        return []
    excess = parse(amount) - parse(limit)
    if excess != 0 and not is_overcommit_allowed(name):
        return [invalid(f"{path}.requests", amount, f"must be equal to {name} limit of {limit}")]
    if excess > 0:
        return [invalid(f"{path}.requests", amount, f"must be less than or equal to {name} limit of {limit}")]
    return []


def _validate_huge_pages(name: str, amount: str, path: str) -> list[Cause]:
    """Returns errors for huge pages whose size is not a multiple of the page size."""
    if not name.startswith(HUGE_PAGES):
        return []
    if _is_multiple_of_page_size(amount, name.removeprefix(HUGE_PAGES)):
        return []
    return [invalid(path, amount, f"{amount} is not positive integer multiple of {name}")]


def _is_multiple_of_page_size(amount: str, page_size_text: str) -> bool:
    """A page size, such as the `2Mi` of `hugepages-2Mi`, has multiples only if it is a positive integer."""
    try:
        page_size = parse(page_size_text)
    except ValueError:
        return False
    return page_size > 0 and page_size % 1 == 0 and integer_value(amount) % page_size == 0


def _validate_claims(resources: Document, path: str, claims: frozenset[str]) -> list[Cause]:
    """Returns errors for device claims, which must be claims of the pod, used either as a whole or by request."""
    if "claims" not in resources:
        return []
    causes = []
    requests_by_claim: dict[str, set[str]] = {}  # of the entries so far
    for index, entry in enumerate(resources["claims"]):
        entry_path = f"{path}.claims[{index}]"
        if not (name := entry.get("name")):
            causes.append(required(entry_path))
            continue
        request = entry.get("request", _WHOLE_CLAIM)
        earlier_requests = requests_by_claim.setdefault(name, set())
        if request and _WHOLE_CLAIM not in earlier_requests:
            causes += errors_to_invalid_causes(f"{entry_path}.request", request, dns_label_errors(request))
        # A use of the whole claim overlaps with every other use of it.
        is_whole = not request or _WHOLE_CLAIM in earlier_requests
        if earlier_requests and (is_whole or request in earlier_requests):
            causes.append(duplicate(entry_path, name if is_whole else f"{name}/{request}"))
        earlier_requests.add(request)
        if name not in claims:
            causes.append(not_found(entry_path, name, _known_claims_hint(claims)))
    return causes


@lru_cache(maxsize=1)  # A pod with many wrong containers has its names sorted only once.
def _known_claims_hint(claims: frozenset[str]) -> str:
    names = f": {', '.join(sorted(claims)[:_SHOWN_MAX])}" if claims else " which is empty"
    return f"must be one of the names in pod.spec.resourceClaims{names}"
