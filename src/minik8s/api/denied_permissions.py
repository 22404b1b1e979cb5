"""Recognizes in a response of the API server that the roles of a user lack a permission. Pure."""

import re
from typing import NamedTuple

FORBIDDEN_REQUEST = re.compile(
    r'(?:"(?P<name>[\w.:-]+)" is forbidden: )?User "(?P<user>[^"]+)" cannot (?P<verb>[a-z]+) resource '
    r'"(?P<resource>[\w./-]+)"(?: in API group "(?P<group>[a-z0-9.-]*)"'
    r'(?P<scope> in the namespace "(?P<namespace>[a-z0-9-]+)"| at the cluster scope)?)?'
)
"""The response of the authorizer. A log may have lost its end, the `scope`."""
_ESCALATION = re.compile(r'user "([^"]+)".* is attempting to grant RBAC permissions')


class DeniedPermission(NamedTuple):
    """A permission that a user would have needed for a request."""

    user: str
    verb: str
    resource: str
    group: str

    @property
    def is_escalation(self) -> bool:
        """Whether the request itself is allowed, but grants permissions that its user does not have."""
        return self.verb == "escalate"


def denied_permission(message: str) -> DeniedPermission | None:
    """Return the permission that a response names; None for any other error, such as that of a quota."""
    if match := FORBIDDEN_REQUEST.search(message):
        return DeniedPermission(match["user"], match["verb"], match["resource"], match["group"] or "")
    if match := _ESCALATION.search(message):
        return DeniedPermission(match[1], "escalate", "roles", "rbac.authorization.k8s.io")
    return None
