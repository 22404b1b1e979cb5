"""Finds the requests that the roles of the programs forbid, and the permissions that no run has used. Pure.

A program that runs as an administrator is judged by the roles of a ServiceAccount of the scenario, if these allow all
of its undisturbed requests. A program to which the sweep has given all permissions is judged by its own roles.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec

from minik8s.api.denied_permissions import denied_permission
from minik8s.api.documents import Document
from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.sweep.observation.comparable_objects import ObjectId
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.sweep.specs.field_values import MARK
from minik8s.sweep.verdict.findings import Finding, last_requests

_ACCOUNT = "system:serviceaccount:"
_OF_ALL_USERS = ("selfsubjectaccessreviews", "selfsubjectrulesreviews", "selfsubjectreviews")
_ROLE_KEYS = ("roles/", "rolebindings/", "clusterroles/", "clusterrolebindings/")
_NEEDED_BY_ADMISSION = ("bind", "escalate", "impersonate", "use", "approve", "sign", "attest")
"""Verbs that are checked without a request of their own, as is `update` of the subresource `finalizers`."""


class Permission(NamedTuple):
    """One verb for one resource, as a rule of a role grants it."""

    verb: str
    group: str
    resource: str
    namespace: str = ""  # "": in all
    names: tuple[str, ...] = ()

    def allows(self, request: LoggedRequest) -> bool:
        """Whether a request uses this permission. A server-side apply that creates an object uses `create`, too."""
        group = request.path.split("/")[2] if request.path.startswith("/apis/") else ""
        verbs = ("*", request.verb, "create" if request.code == 201 else "")
        is_lock = request.resource == "leases" and not group  # It is a ConfigMap or an Endpoints.
        resources = (
            "*",
            request.path.split("/")[5] if is_lock else request.resource,
            f"*/{request.resource.partition('/')[2]}",
        )
        return (
            self.verb in verbs
            and self.group in ("*", group)
            and self.resource in resources
            and self.namespace in ("", request.namespace)
            and (not self.names or request.name in self.names)
        )


def granted_permissions(objects: Sequence[Document]) -> dict[str, list[Permission]]:
    """Return the permissions of each ServiceAccount that a binding among these objects names, by its user name."""
    found: dict[str, list[Permission]] = defaultdict(list)
    for kind, name, permissions in _permissions_of_subjects(objects, "system:"):
        if kind == "ServiceAccount":
            found[name] += permissions
    return found


def written_roles(runs: Sequence[RunOutcome]) -> list[Document]:
    """Return the roles and bindings that were written during some runs. A program may give itself permissions."""
    values = (each.value for run in runs for each in run.changes if each.key.startswith(_ROLE_KEYS) and each.value)
    return [*map(msgspec.json.decode, dict.fromkeys(values))]


def _permissions_of_account(objects: Sequence[Document], user: str) -> list[Permission]:
    """Return all that bindings grant to a ServiceAccount, also through its user name and its groups."""
    namespace = user.removeprefix(_ACCOUNT).partition(":")[0]
    names = (user, "system:authenticated", "system:serviceaccounts", f"system:serviceaccounts:{namespace}")
    subjects = _permissions_of_subjects(objects, "system:minik8s:")  # These bindings are the sweep's own.
    return [each for _, name, granted in subjects if name in names for each in granted]


def _permissions_of_subjects(objects: Sequence[Document], skipped: str) -> Iterator[tuple[str, str, list[Permission]]]:
    """Yield the kind of each subject of a binding, its name as a user or group, and what it gets.

    Bindings whose names begin with `skipped` are left out.
    """
    roles = {(each["kind"], each["metadata"].get("namespace", ""), each["metadata"]["name"]): each for each in objects}
    for binding in (each for each in objects if "roleRef" in each):
        if binding["metadata"]["name"].startswith(skipped):
            continue
        namespace, role = binding["metadata"].get("namespace", ""), binding["roleRef"]
        key = role["kind"], namespace if role["kind"] == "Role" else "", role["name"]
        permissions = [*_permissions_of_rules(roles.get(key, {}).get("rules") or (), namespace)]
        for each in binding.get("subjects") or ():
            prefix = f"{_ACCOUNT}{each.get('namespace') or namespace}:" if each["kind"] == "ServiceAccount" else ""
            yield each["kind"], prefix + each["name"], permissions


def _permissions_of_rules(rules: Iterable[Document], namespace: str) -> Iterator[Permission]:
    for rule in rules:
        names = tuple(rule.get("resourceNames") or ())
        for group in rule.get("apiGroups") or ():
            for resource in rule.get("resources") or ():
                yield from (Permission(verb, group, resource, namespace, names) for verb in rule["verbs"])


class Permissions:
    """The permissions of the programs, and which of them the runs have used."""

    def __init__(
        self, objects: Sequence[Document], undisturbed: Sequence[LoggedRequest], unrestricted: Collection[str] = ()
    ) -> None:
        """`objects`: the roles and bindings of the base state. `undisturbed`: the requests of the undisturbed runs.

        `unrestricted`: the users whose requests the clusters allow although their roles may not.
        """
        accounts, users = granted_permissions(objects), {each.user for each in undisturbed}
        needed = [*_distinct_requests(undisturbed)]
        fitting = [user for user, own in accounts.items() if needed and all(_is_allowed(own, each) for each in needed)]
        self._assumed = fitting[0] if len(fitting) == 1 and not users & accounts.keys() else ""
        self._granted = {user: own for user, own in accounts.items() if user in (*users, self._assumed)}
        self._unused = {user: dict.fromkeys(own) for user, own in self._granted.items()}
        self._unenforced = {user: _permissions_of_account(objects, user) for user in unrestricted}
        self._unenforced |= {self._assumed: self._granted[self._assumed]} if self._assumed else {}
        self._objects, self._usual_verbs = objects, {(each.verb, each.resource) for each in needed}
        self._opened: dict[tuple[str, str], list[Permission]] = {}  # by the user and the resource
        self._usual: set[str] = set()
        self._undisturbed = self.record_and_find_forbidden(undisturbed)
        self._usual = {each.id for each in self._undisturbed}

    def findings(self, run: RunOutcome, problems: Sequence[Finding]) -> list[Finding]:
        """Return the forbidden requests of the undisturbed runs that are not among their other problems.

        Gets and lists are left out: programs make them to find out what they may do. If the clusters have allowed them,
        they are listed with the other verbs that the roles lack for their resource.
        """
        needed = {each.object.kind for each in self._undisturbed if each.path not in ("get", "list")}
        known = {(one.object.kind, one.path) for each in problems for one in each.differences}
        known |= {(kind, "watch") for kind, verb in known if verb == "list"}  # An informer needs both.
        return [
            Finding(None, [each], last_requests(run), 1, 1, outcome=run, errors=run.error_log)
            for each in self._undisturbed
            if each.path not in ("get", "list") or (self._unenforced and each.object.kind in needed)
            if (each.object.kind, each.path) not in known
        ]

    def record_and_find_forbidden(self, requests: Iterable[LoggedRequest]) -> list[Difference]:
        """Note the requests of a run, and return the forbidden ones that undisturbed runs do not make."""
        found = {}
        for request in _distinct_requests(requests):
            user = self._assumed or request.user
            self._unused[user] = {each: None for each in self._unused.get(user, ()) if not each.allows(request)}
            denied = denied_permission(request.message) if request.code == 403 else None
            if (denied and not denied.is_escalation) or self._is_only_allowed_by_sweep(user, request):
                target = ObjectId((request.resource, request.namespace, ""))
                account = (denied.user if denied else user).removeprefix(_ACCOUNT).replace(":", "/")
                one = Difference(DifferenceKind.FORBIDDEN, 0, target, request.verb, actual=account)
                found[one.id] = one
        return [each for name, each in found.items() if name not in self._usual]

    def judge_by_roles(self, user: str, resource: str) -> None:
        """Note that the clusters let a user do everything with a resource from now on."""
        self._opened[user, resource] = _permissions_of_account(self._objects, user)

    def _is_only_allowed_by_sweep(self, user: str, request: LoggedRequest) -> bool:
        own = self._unenforced.get(user)
        if own is None and self._objects and (request.verb, request.resource) not in self._usual_verbs:
            own = self._opened.get((user, request.resource))
        return own is not None and not _is_allowed(own, request)

    @property
    def unused_verb_lines(self) -> list[str]:
        """A line for each resource with the granted verbs that no request has needed."""
        verbs: dict[str, dict[str, None]] = defaultdict(dict)
        for each in (each for own in self._unused.values() for each in own):
            if each.verb not in _NEEDED_BY_ADMISSION and not each.resource.endswith("/finalizers"):
                resource, _, subresource = each.resource.partition("/")
                name = "/".join(filter(None, (".".join(filter(None, (resource, each.group))), subresource)))
                verbs[f"{name} in {each.namespace}" if each.namespace else name][each.verb] = None
        return [f"{name}: {', '.join(own)}" for name, own in sorted(verbs.items())]


def _distinct_requests(requests: Iterable[LoggedRequest]) -> Iterable[LoggedRequest]:
    own = (each for each in requests if each.resource and each.resource not in _OF_ALL_USERS)
    own = (each for each in own if each.namespace != MARK)  # The scenario has no roles for the sweep's own namespace.
    return {(each.user, each.verb, each.path, each.name, each.code): each for each in own}.values()


def _is_allowed(permissions: Iterable[Permission], request: LoggedRequest) -> bool:
    return any(each.allows(request) for each in permissions)
