"""Creates the authorizer chain for the modes of --authorization-mode. Called by `core`."""

from collections.abc import Sequence

from minik8s.control.apiserver.authz.chain import (
    AlwaysAllowAuthorizer,
    AlwaysDenyAuthorizer,
    AuthorizationMode,
    AuthorizerChain,
)
from minik8s.control.apiserver.authz.node import NodeAuthorizer
from minik8s.control.apiserver.authz.node_graph import NodeGraph
from minik8s.control.apiserver.authz.rbac import RbacAuthorizer, RbacPolicy
from minik8s.control.apiserver.reads.watch_cache import WatchCache

MODES = ("Node", "RBAC", "Webhook", "AlwaysAllow", "AlwaysDeny")
DEFAULT_MODES = ("Node", "RBAC")


def parse_authorization_modes(text: str) -> tuple[str, ...]:
    """Parses the value of the flag. Raises ValueError."""
    modes = tuple(text.split(","))
    for mode in modes:
        if mode not in MODES:
            raise ValueError(f'"{mode}" is not an authorization mode; choose from {", ".join(MODES)}')
        if modes.count(mode) > 1:
            raise ValueError(f'"{mode}" is given twice')
    return modes


def build_authorizer_chain(
    modes: Sequence[str], cache: WatchCache, policy: RbacPolicy, webhook: AuthorizationMode | None = None
) -> AuthorizerChain:
    """Creates the authorizer of an API server. `policy` is for mode RBAC, `webhook` for mode Webhook."""
    authorizers: list[AuthorizationMode] = []
    for mode in modes:
        match mode:
            case "AlwaysAllow":
                authorizers.append(AlwaysAllowAuthorizer())
            case "AlwaysDeny":
                authorizers.append(AlwaysDenyAuthorizer())
            case "Node":
                authorizers.append(NodeAuthorizer(NodeGraph(cache)))
            case "Webhook":
                assert webhook is not None
                authorizers.append(webhook)
            case "RBAC":
                authorizers.append(RbacAuthorizer(policy))
    return AuthorizerChain(authorizers)
