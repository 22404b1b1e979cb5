"""Composes the documents of statuses, and compares them with the present ones. Pure."""

from collections.abc import Iterable, Mapping
from typing import Any

from minik8s.api.conditions import transition_time
from minik8s.api.documents import Document
from minik8s.api.kind import Kind
from minik8s.api.meta_v1 import document_of, key_of, split_key
from minik8s.node.ingress.gateway.backend_tls import TlsPolicies
from minik8s.node.ingress.gateway.http_routes import Route
from minik8s.node.ingress.gateway.kinds import (
    BACKENDTLSPOLICIES,
    GATEWAYCLASSES,
    GATEWAYS,
    GROUP,
    GRPCROUTES,
    HTTPROUTES,
    LISTENERSETS,
    TCPROUTES,
    TLSROUTES,
    UDPROUTES,
    GatewayClass,
)
from minik8s.node.ingress.gateway.render import CONTROLLER, gateway_class_accepted_condition
from minik8s.node.ingress.gateway.status_reports import StatusReports

ROUTES: dict[str, Kind[Any]] = {kind.name: kind for kind in (HTTPROUTES, GRPCROUTES, TLSROUTES, TCPROUTES, UDPROUTES)}
"""The kinds of routes by name."""

FEATURES = (
    "BackendTLSPolicy",
    "BackendTLSPolicySANValidation",
    "Gateway",
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "GatewayAddressEmpty",
    "GatewayBackendClientCertificate",
    "GatewayFrontendClientCertificateValidation",
    "GatewayHTTPListenerIsolation",
    "GatewayHTTPSListenerDetectMisdirectedRequests",
    "GatewayPort8080",
    "GatewayStaticAddresses",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolH2C",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendRequestRedirect",
    "HTTPRouteBackendTimeout",
    "HTTPRouteBackendURLRewrite",
    "HTTPRouteCORS",
    "HTTPRouteDestinationPortMatching",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestMirror",
    "HTTPRouteRequestMultipleMirrors",
    "HTTPRouteRequestPercentageMirror",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteSchemeRedirect",
    "ListenerSet",
    "ReferenceGrant",
    "TCPRoute",
    "TLSRoute",
    "TLSRouteModeMixed",
    "TLSRouteModeTerminate",
    "UDPRoute",
)
"""The supported features, by their names in the conformance tests of the Gateway API."""


def build_statuses(
    classes: Iterable[GatewayClass], routes: Iterable[Route], policies: TlsPolicies, reports: StatusReports
) -> dict[tuple[str, str], Document]:
    """Returns the statuses of all objects by the plural and key of each, without times."""
    found: dict[tuple[str, str], Document] = {}
    for each in classes:
        if each.spec.controllerName == CONTROLLER:
            condition = gateway_class_accepted_condition(each).to_condition("Accepted", each.metadata.generation)
            features = [{"name": name} for name in FEATURES]
            found[GATEWAYCLASSES.plural, key_of(each)] = {
                "conditions": [document_of(condition)],
                "supportedFeatures": features,
            }
    for key, report in reports.gateways.items():
        found[GATEWAYS.plural, key] = document_of(report)
    for key, set_report in reports.listener_sets.items():
        found[LISTENERSETS.plural, key] = document_of(set_report)
    for route in routes:
        kind = type(route).__name__
        key = key_of(route)
        parents = document_of(reports.routes.get((kind, key), []))
        if merged := _merge_status_entries(route.status, "parents", parents):
            found[ROUTES[kind].plural, key] = merged
    for key, state in policies.states.items():
        generation = state.policy.metadata.generation
        conditions = [
            state.accepted.to_condition("Accepted", generation),
            state.resolved.to_condition("ResolvedRefs", generation),
        ]
        ancestors = [
            {
                "ancestorRef": {"group": GROUP, "kind": "Gateway", "namespace": namespace, "name": name},
                "controllerName": CONTROLLER,
                "conditions": document_of(conditions),
            }
            for namespace, name in map(split_key, sorted(state.ancestors()))
        ]
        if merged := _merge_status_entries(state.policy.status, "ancestors", ancestors):
            found[BACKENDTLSPOLICIES.plural, key] = merged
    return found


def _merge_status_entries(status: Document | None, field: str, own: list[Document]) -> Document | None:
    """Returns a status with our entries and those of other controllers; None if there never was one of ours."""
    shown = (status or {}).get(field) or []
    others = [entry for entry in shown if entry["controllerName"] != CONTROLLER]
    return {field: others + own} if own or len(others) < len(shown) else None


def with_transition_times(wanted: Document, shown: Mapping[str, Any], now: str) -> Document | None:
    """Returns a status whose conditions have the time of their last change; None if `shown` has this status already."""
    timed = _add_transition_times(wanted, shown, now)
    return None if all(timed[field] == shown.get(field) for field in timed) else timed


def _add_transition_times(wanted: Any, shown: Any, now: str) -> Any:
    """Adds times to all conditions within a document. Items of lists correspond by their type, name or parent."""
    if isinstance(wanted, dict):
        before = shown if isinstance(shown, dict) else {}
        timed = {name: _add_transition_times(value, before.get(name), now) for name, value in wanted.items()}
        if "reason" in wanted:
            timed["lastTransitionTime"] = transition_time(before, wanted["status"], now)
        return timed
    if isinstance(wanted, list):
        before_by_id = {_list_item_key(each): each for each in shown or () if isinstance(each, dict)}
        return [
            _add_transition_times(each, before_by_id.get(_list_item_key(each)), now) if isinstance(each, dict) else each
            for each in wanted
        ]
    return wanted


def _list_item_key(item: Document) -> str:
    return str(
        item.get("type")
        or item.get("name")
        or (item.get("controllerName"), item.get("parentRef"), item.get("ancestorRef"))
    )
