"""The authorizer chain, and the authorization modes AlwaysAllow and AlwaysDeny. Pure.

As upstream, members of system:masters may do everything in all modes.
"""

from collections.abc import Sequence
from typing import Protocol

from minik8s.api.rbac_rules import ParsedPolicyRule
from minik8s.control.apiserver.request.authorization import (
    NO_OPINION,
    Attributes,
    AuthorizationResult,
    Authorizer,
    Decision,
)
from minik8s.control.apiserver.request.users import User

MASTERS = "system:masters"
_ALLOW = AuthorizationResult(Decision.ALLOW)


class AuthorizationMode(Authorizer, Protocol):
    """An authorizer that can also list the permissions of a user."""

    async def rules_for(self, user: User, namespace: str, /) -> tuple[list[ParsedPolicyRule], list[str], bool]:
        """Returns (rules of a user in a namespace, errors, whether the list is complete)."""
        ...

    async def close(self) -> None:
        """Closes connections."""
        ...


class AuthorizerChain:
    """Runs the enabled authorizers in order. The first one that allows or denies a request decides.

    The reasons of authorizers without an opinion are combined for the error message.
    """

    def __init__(self, authorizers: Sequence[AuthorizationMode]) -> None:
        self._authorizers = tuple(authorizers)

    async def authorize(self, attributes: Attributes) -> AuthorizationResult:
        """Returns the decision about a request."""
        if MASTERS in attributes.user.groups:
            return _ALLOW
        reasons, errors = [], []
        for authorizer in self._authorizers:
            verdict = await authorizer.authorize(attributes)
            if verdict.decision is not Decision.NO_OPINION:
                return verdict
            if verdict.reason:
                reasons.append(verdict.reason)
            if verdict.error:
                errors.append(verdict.error)
        return (
            AuthorizationResult(Decision.NO_OPINION, ", ".join(reasons), ", ".join(errors))
            if reasons or errors
            else NO_OPINION
        )

    async def rules_for(self, user: User, namespace: str) -> tuple[list[ParsedPolicyRule], list[str], bool]:
        """Returns (known rules of a user in a namespace, errors, whether the list is complete)."""
        rules: list[ParsedPolicyRule] = []
        errors: list[str] = []
        is_complete = True
        for authorizer in self._authorizers:
            authorizer_rules, authorizer_errors, has_all_rules = await authorizer.rules_for(user, namespace)
            rules += authorizer_rules
            errors += authorizer_errors
            is_complete = is_complete and has_all_rules
        return rules, errors, is_complete

    async def close(self) -> None:
        """Closes the authorizers."""
        for authorizer in self._authorizers:
            await authorizer.close()


class AlwaysAllowAuthorizer:
    """The mode AlwaysAllow: all requests are allowed."""

    async def authorize(self, attributes: Attributes) -> AuthorizationResult:
        """Allows the request."""
        return _ALLOW

    async def rules_for(self, user: User, namespace: str) -> tuple[list[ParsedPolicyRule], list[str], bool]:
        """Returns rules for all verbs and resources."""
        all_resources = ParsedPolicyRule(verbs=("*",), groups=("*",), resources=("*",))
        return [all_resources, ParsedPolicyRule(verbs=("*",), urls=("*",))], [], True

    async def close(self) -> None:
        """Does nothing."""


class AlwaysDenyAuthorizer:
    """The mode AlwaysDeny: only members of system:masters may make requests."""

    async def authorize(self, attributes: Attributes) -> AuthorizationResult:
        """Does not allow the request."""
        return AuthorizationResult(Decision.NO_OPINION, "Everything is forbidden.")

    async def rules_for(self, user: User, namespace: str) -> tuple[list[ParsedPolicyRule], list[str], bool]:
        """Returns no rules."""
        return [], [], True

    async def close(self) -> None:
        """Does nothing."""
