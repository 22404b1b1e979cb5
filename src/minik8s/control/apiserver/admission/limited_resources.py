"""Checks `limitedResources` of the ResourceQuota configuration: resources that need a quota to be used at all. Pure."""

from collections.abc import Sequence
from typing import NotRequired, TypedDict

import msgspec

from minik8s.api.compute_resources import quota_usage, resource_lists
from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.syntax.quantity import parse
from minik8s.control.apiserver.request.admission import AdmissionAttributes


class QuotaScope(TypedDict):
    """One scope selector of a quota, as in a ResourceQuota's scopeSelector."""

    scopeName: str
    operator: NotRequired[str]
    values: NotRequired[list[str]]


class LimitedResource(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A resource that may only be used in namespaces with a matching quota.

    It applies to quantities whose names have one of `matchContains` in them.
    """

    resource: str = ""
    apiGroup: str = ""
    matchContains: Sequence[str] = ()
    matchScopes: Sequence[QuotaScope] = ()


def check_limited_resources(
    limits: Sequence[LimitedResource],
    quotas: Sequence[Document],
    document: Document,
    attributes: AdmissionAttributes,
    *,
    now_s: float,
) -> None:
    """Raises StatusError for a write that uses more of a limited resource without a quota in the namespace."""
    place = plural, group = attributes.resource.plural, attributes.resource.group
    used = quota_usage.object_usage(plural, group, document, now_s=now_s)
    old = attributes.old
    more = resource_lists.subtract(used, quota_usage.object_usage(plural, group, old, now_s=now_s)) if old else used
    if not any(parse(amount) > 0 for amount in more.values()):
        return
    parts = [part for limit in limits if (limit.resource, limit.apiGroup) == place for part in limit.matchContains]
    uncovered = {name for name, amount in used.items() if parse(amount) > 0 and any(part in name for part in parts)}
    for quota in quotas:
        if quota_usage.matches_all_scopes(quota, plural, group, document):
            uncovered -= quota.get("status", {}).get("hard", {}).keys()
    if uncovered:
        raise attributes.forbidden_error(f"insufficient quota to consume: {','.join(sorted(uncovered))}")
    scopes = [scope for limit in limits for scope in limit.matchScopes]
    covered = {
        scope["scopeName"] for quota in quotas for scope in quota_usage.matching_scopes(quota, plural, group, document)
    }
    bare = [
        f"{{{scope['scopeName']} {scope.get('operator', '')} [{' '.join(scope.get('values') or ())}]}}"
        for scope in scopes
        if scope["scopeName"] not in covered and quota_usage.matches_scope(scope, plural, group, document)
    ]
    if bare:  # As upstream, an internal error instead of Forbidden.
        raise StatusError("", f"insufficient quota to match these scopes: [{' '.join(bare)}]", code=500)
