"""Decides to which Gateways ListenerSets add their listeners. Pure."""

from collections.abc import Iterable, Mapping

from minik8s.api.meta_v1 import key_of
from minik8s.api.syntax.selectors import label_selector_matches
from minik8s.node.ingress.gateway.conditions import ConditionReason
from minik8s.node.ingress.gateway.kinds import GROUP, GatewayResource, ListenerSet
from minik8s.node.ingress.gateway.listeners import ListenerState


def listener_sets_by_gateway(sets: Iterable[ListenerSet]) -> dict[str, list[ListenerSet]]:
    """Returns the ListenerSets that name each Gateway, the oldest first."""
    found: dict[str, list[ListenerSet]] = {}
    for each in sorted(sets, key=lambda each: (str(each.metadata.creationTimestamp or ""), key_of(each))):
        parent = each.spec.parentRef
        if parent.group in (None, GROUP) and parent.kind in (None, "Gateway"):
            found.setdefault(f"{parent.namespace or each.metadata.namespace}/{parent.name}", []).append(each)
    return found


def is_listener_set_allowed(
    gateway: GatewayResource, each: ListenerSet, labels: Mapping[str, Mapping[str, str]]
) -> bool:
    """Returns whether a Gateway accepts listeners of a ListenerSet. `labels` are those of all namespaces."""
    allowed = gateway.spec.allowedListeners and gateway.spec.allowedListeners.namespaces
    namespace = each.metadata.namespace or ""
    match allowed.from_ if allowed else "None":
        case "All":
            return True
        case "Same":
            return namespace == gateway.metadata.namespace
        case "Selector":
            return namespace in labels and label_selector_matches(allowed and allowed.selector, labels[namespace])
    return False


def listener_set_accepted_condition(states: list[ListenerState]) -> ConditionReason:
    """Returns whether a ListenerSet is accepted. It is if at least one of its listeners can be served."""
    refused = [
        f"{state.listener.name} ({(state.resolved if state.accepted.is_true else state.accepted).reason})"
        for state in states
        if not state.is_usable
    ]
    if refused:
        return ConditionReason(
            len(refused) < len(states), "ListenersNotValid", f"Refused listeners: {', '.join(refused)}"
        )
    return ConditionReason(True, "Accepted", "All listeners are valid")
