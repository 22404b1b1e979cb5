"""User impersonation by the Impersonate-User, -Group, -Uid and -Extra-* headers, which `kubectl --as` sends.

The caller needs the verb `impersonate` for the user or ServiceAccount, each group, the uid, and each extra value. Then
the request has the rights of the impersonated user. The audit log shows both users.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from urllib.parse import unquote

import msgspec

from minik8s.api.errors import bad_request
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.apiserver.authn.service_account_tokens import PREFIX, service_account_user
from minik8s.control.apiserver.request.authorization import Attributes, Authorizer, require_authorized
from minik8s.control.apiserver.request.users import ANONYMOUS, UNAUTHENTICATED, User

_GROUP = "authentication.k8s.io"


class Impersonator(msgspec.Struct, frozen=True):
    """Applies the impersonation headers of a request, if the caller has the permissions."""

    authorizer: Authorizer

    async def apply(self, user: User, credentials: RequestCredentials) -> User:
        """Returns the impersonated user. Raises StatusError Forbidden; BadRequest for a group without a user."""
        impersonated = _impersonated_user(credentials)
        if impersonated is None:
            return user
        for intent in _required_permissions(user, impersonated):
            await require_authorized(self.authorizer, intent)
        return replace(_add_default_groups(impersonated), impersonator=user)


def _impersonated_user(credentials: RequestCredentials) -> User | None:
    """Returns the user in the headers, or None without impersonation headers."""
    if not any(credentials.headers_with_prefix("impersonate-")):
        return None
    name, uid = credentials.first_header_value("impersonate-user"), credentials.first_header_value("impersonate-uid")
    groups = tuple(credentials.header_values("impersonate-group"))
    extra: dict[str, tuple[str, ...]] = {}
    for key, value in credentials.headers_with_prefix("impersonate-extra-"):
        key = unquote(key).lower()
        extra[key] = (*extra.get(key, ()), value)
    if not name and (groups or uid or extra):
        raise bad_request(f"requested {_format_go_user(uid, groups, extra)} without impersonating a user name")
    return User(name, groups, uid, extra) if name else None


def _format_go_user(uid: str, groups: Sequence[str], extra: Mapping[str, Sequence[str]]) -> str:
    """Formats a user without a name like Go's %#v, as in upstream's message."""
    extras = ", ".join(f"{json.dumps(key)}:{_format_go_string_slice(extra[key])}" for key in sorted(extra))
    shown = f"map[string][]string{{{extras}}}" if extra else "map[string][]string(nil)"
    return (
        f'&user.DefaultInfo{{Name:"", UID:{json.dumps(uid)}, Groups:{_format_go_string_slice(groups)}, Extra:{shown}}}'
    )


def _format_go_string_slice(values: Sequence[str]) -> str:
    return f"[]string{{{', '.join(map(json.dumps, values))}}}" if values else "[]string(nil)"


def _required_permissions(user: User, impersonated: User) -> Iterator[Attributes]:
    """Returns the permissions that the caller needs."""
    if account := _split_service_account_name(impersonated.name):
        yield Attributes(user, "impersonate", "", "v1", "serviceaccounts", "", *account)
    else:
        yield Attributes(user, "impersonate", "", "v1", "users", name=impersonated.name)
    for group in impersonated.groups:
        yield Attributes(user, "impersonate", "", "v1", "groups", name=group)
    for key, values in impersonated.extra.items():
        for value in values:
            yield Attributes(user, "impersonate", _GROUP, "v1", "userextras", key, name=value)
    if impersonated.uid:
        yield Attributes(user, "impersonate", _GROUP, "v1", "uids", name=impersonated.uid)


def _add_default_groups(impersonated: User) -> User:
    """Adds the default groups: those of a ServiceAccount, and system:authenticated."""
    account = _split_service_account_name(impersonated.name)
    if account and not impersonated.groups:
        impersonated = replace(impersonated, groups=service_account_user(*account, impersonated.uid).groups)
    if impersonated.name == ANONYMOUS.name:
        return (
            impersonated
            if UNAUTHENTICATED in impersonated.groups
            else replace(impersonated, groups=(*impersonated.groups, UNAUTHENTICATED))
        )
    return impersonated.with_authenticated_group()


def _split_service_account_name(name: str) -> tuple[str, str] | None:
    """Returns (namespace, name) if the user is a ServiceAccount."""
    namespace, _, account = name.removeprefix(PREFIX).partition(":")
    return (namespace, account) if name.startswith(PREFIX) and namespace and account else None
