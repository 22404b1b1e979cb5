"""The rules for objects that allow or forbid requests. A server applies them as soon as its cache has them.

It does so, too, while it starts or fills its cache again. The webhooks of the simulation are here as well.
"""

import base64
from collections.abc import Callable
from typing import NamedTuple

import msgspec

from minik8s.api.errors import StatusError
from tests.sim.cluster.api.calls import Call
from tests.sim.cluster.objects import Document, Object, field

GUESTS = ("ann", "bob")
"""Users who have only the rights that the RoleBinding `guard` gives them."""
GUARD = "guard"
"""The name of each object that guards others."""
ENFORCE = "pod-security.kubernetes.io/enforce"
_RULE = "admission applies its rules"
_ACCESS = "access follows its rules"
_QUOTAS = "quotas hold"


class Guard(NamedTuple):
    """A kind whose object forbids some objects of another kind."""

    resource: str
    guarded: str
    words: str  # in a refusal
    forbids: Callable[[Object, Document], bool]
    is_namespaced: bool = False


def _color(document: Document) -> str:
    return field(document, "metadata.labels.color") or "none"


def _url(configuration: Object) -> str:
    return configuration["webhooks"][0]["clientConfig"]["url"]


def _exceeds_limit(limits: Object, pod: Document) -> bool:
    cpu = field(pod["spec"]["containers"][0], "resources.limits.cpu")
    return int(cpu) > int(limits["spec.limits"][0]["max"]["cpu"])


_GUARDS = (
    Guard(
        "validatingwebhookconfigurations",
        "configmaps",
        "denied the request",
        lambda configuration, document: _url(configuration).endswith(f"/deny/{_color(document)}"),
    ),
    Guard(
        "validatingadmissionpolicies",
        "configmaps",
        "ValidatingAdmissionPolicy",
        lambda policy, document: f"'{_color(document)}'" in policy["spec.validations"][0]["expression"],
    ),
    Guard("limitranges", "pods", "maximum cpu usage", _exceeds_limit, is_namespaced=True),
    Guard("namespaces", "pods", "violates PodSecurity", lambda namespace, pod: ENFORCE in namespace.labels),
)


def answer_review(path: str, request: Document) -> Document:
    """Answer as a webhook. One at /deny/COLOR refuses that color, and one at /stamp/WORD sets a label."""
    action, _, word = path.strip("/").partition("/")
    if action == "stamp":
        labels = (field(request["object"], "metadata.labels") or {}) | {"stamp": word}
        patch = msgspec.json.encode([{"op": "add", "path": "/metadata/labels", "value": labels}])
        return {"allowed": True, "patchType": "JSONPatch", "patch": base64.b64encode(patch).decode()}
    return {"allowed": action != "deny" or _color(request["object"]) != word}


def check_admitted(call: Call, before: Object | None, after: Object) -> None:
    if before is None:
        _check_charges(call, after)
    if call.world.theme.controllers or (before and after.kind == "Pod"):
        return
    for guard in _GUARDS:
        if guard.guarded == call.request.resource:
            is_forbidden = all(_verdicts(call, guard, after.document))
            call.expect(not is_forbidden, _RULE, f"passes the {guard.resource}")
    if after.kind == "ConfigMap":
        stampers = call.known_versions("mutatingwebhookconfigurations", "", GUARD)
        stamp = after.labels.get("stamp")
        is_stamped = any(stamper is None or _url(stamper).endswith(f"/{stamp}") for stamper in stampers)
        call.expect(is_stamped, _RULE, "passes the mutating webhook unchanged")


def check_refusal(call: Call, error: StatusError) -> None:
    if call.user in GUESTS and "cannot " in error.message and error.code == 403:
        call.expect(not all(_grants(call)), _ACCESS, "is forbidden")
    elif call.request.verb == "create" and not call.world.theme.controllers:
        for guard in _GUARDS:
            if guard.guarded == call.request.resource and guard.words in error.message:
                call.expect(any(_verdicts(call, guard, call.body)), _RULE, f"is told: {error.message[:160]}")


def check_access(call: Call) -> None:
    if call.user in GUESTS:
        call.expect(any(_grants(call)), _ACCESS, f"is allowed for {call.user}")


def check_token_review(call: Call, review: Document) -> None:
    """A token is valid at once, and no longer than the cache has its ServiceAccount."""
    payload = call.body["spec"]["token"].split(".")[1]
    claims = msgspec.json.decode(base64.urlsafe_b64decode(f"{payload}=="))["kubernetes.io"]
    place = ("serviceaccounts", claims["namespace"], claims["serviceaccount"]["name"])
    uid = claims["serviceaccount"]["uid"]
    if field(review, "status.authenticated"):
        has_account = any(account and account.uid == uid for account in call.known_versions(*place))
        call.expect(has_account, _ACCESS, "accepts the token of an account that is gone")
    elif call.world.weather.is_calm:
        accounts = call.history.versions_of(*place, call.since)
        is_valid = all(account and account.uid == uid and not account.is_deleting for account in accounts)
        call.expect(not is_valid, _ACCESS, f"refuses a valid token: {field(review, 'status.error')}")


def _verdicts(call: Call, guard: Guard, document: Document) -> list[bool]:
    """Return for each version of a guard that the server can have known whether it forbids an object."""
    namespace = call.request.namespace
    name = namespace if guard.resource == "namespaces" else GUARD
    versions = call.known_versions(guard.resource, namespace if guard.is_namespaced else "", name)
    return [version is not None and guard.forbids(version, document) for version in versions]


def _grants(call: Call) -> list[bool]:
    bindings = call.known_versions("rolebindings", call.request.namespace, GUARD)
    return [binding is not None and binding["subjects"][0]["name"] == call.user for binding in bindings]


def _check_charges(call: Call, obj: Object) -> None:
    """A new object is counted by each quota that limits the number of its kind, in the same transaction.

    A cache may lack a quota, but it must not say what a quota limits.
    """
    resource = call.request.resource
    used, hard = f"status.used.{resource}", f"status.hard.{resource}"
    charges = {change.obj.name: change for change in call.changes if change.obj.kind == "ResourceQuota"}
    for quota in call.history.objects_at("resourcequotas", obj.revision):
        if quota.namespace != obj.namespace or quota["spec.scopes"] or quota["spec.scopeSelector"] or quota is obj:
            continue
        if (charge := charges.get(quota.name)) and charge.before[hard]:
            is_counted = int(charge.before[used]) + 1 == int(quota[used]) <= int(charge.before[hard])
            call.expect(is_counted, _QUOTAS, f"takes {quota} from {charge.before[used]} to {quota[used]}")
        else:
            place = ("resourcequotas", obj.namespace, quota.name)
            is_limiting = all(version and version[hard] for version in call.history.versions_of(*place, call.since))
            applies = is_limiting and all(call.known_versions(*place))
            call.expect(not applies, _QUOTAS, f"is not charged to {quota}")
