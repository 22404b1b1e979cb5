"""Computes the routes and the statuses of all Gateway API objects from the state of the cluster. Pure."""

from collections.abc import Callable, Iterable, Mapping

import msgspec

from minik8s.api.meta_v1 import key_of
from minik8s.node.ingress.gateway.addresses import Assignment
from minik8s.node.ingress.gateway.backend_tls import TlsPolicies
from minik8s.node.ingress.gateway.conditions import ConditionReason
from minik8s.node.ingress.gateway.http_routes import RESOLVED, Route, RouteRuleConverter, RouteTableEntry
from minik8s.node.ingress.gateway.kinds import Condition, GatewayClass, GatewayResource, ListenerSet, RouteParentStatus
from minik8s.node.ingress.gateway.listener_sets import is_listener_set_allowed, listener_sets_by_gateway
from minik8s.node.ingress.gateway.listeners import ListenerState, evaluate_listeners, gateway_accepted_condition
from minik8s.node.ingress.gateway.references import CertificateSources
from minik8s.node.ingress.gateway.route_attachment import Labels, ParentKey, RouteParent, attach_route, parent_key
from minik8s.node.ingress.gateway.routing_table import Address, GatewayTable, ListenerRoutes, PortRoutes
from minik8s.node.ingress.gateway.status_reports import GatewayState, StatusReports
from minik8s.node.ingress.reverse_proxy.backends import IngressBackends

_NOT_ALLOWED = ConditionReason(False, "NotAllowed", "The Gateway allows no ListenerSets of this namespace")
_PARENT_NOT_ACCEPTED = ConditionReason(False, "ParentNotAccepted", "The Gateway is not accepted")
CONTROLLER = "minik8s.io/gateway-controller"
"""The value of spec.controllerName in GatewayClasses of this controller."""


class GatewayRoutingInputs(msgspec.Struct, kw_only=True):
    """The objects from which routes are computed."""

    gateways: list[GatewayResource]
    """The Gateways of this controller, the oldest first."""
    listener_sets: Iterable[ListenerSet] = ()
    routes: Iterable[Route] = ()
    objects: CertificateSources
    backends: IngressBackends
    labels: Labels = {}
    addresses: Mapping[str, Assignment] = {}
    """The address of each Gateway."""
    bind_errors: Mapping[Address, str] = {}
    """Why this machine cannot listen at an address and port."""
    policies: TlsPolicies = TlsPolicies((), {})
    served_at: Callable[[Address], str] = "{0[0]}:{0[1]}".format
    """Returns where and how a port is served, by default as `IP:PORT`; "" while it is not."""


def managed_gateways(gateways: Iterable[GatewayResource], classes: Iterable[GatewayClass]) -> list[GatewayResource]:
    """Returns the Gateways of this controller, the oldest first."""
    class_names = {
        gateway_class.metadata.name for gateway_class in classes if gateway_class.spec.controllerName == CONTROLLER
    }
    served = [gateway for gateway in gateways if gateway.spec.gatewayClassName in class_names]
    return sorted(served, key=_oldest_first_key)


def gateway_class_accepted_condition(gateway_class: GatewayClass) -> ConditionReason:
    """Returns whether a GatewayClass of this controller is accepted."""
    if gateway_class.spec.parametersRef:
        return ConditionReason(False, "InvalidParameters", "parametersRef is not supported")
    return ConditionReason(True, "Accepted", "Served by minik8s")


def build_routes_and_statuses(cluster: GatewayRoutingInputs) -> tuple[GatewayTable, StatusReports]:
    """Returns the routes and the statuses."""
    sets_by_gateway = listener_sets_by_gateway(cluster.listener_sets)
    states = [
        _evaluate_gateway(gateway, sets_by_gateway.get(key_of(gateway), []), cluster) for gateway in cluster.gateways
    ]
    builder = _TableBuilder(cluster)
    for state in states:
        builder.add_gateway(state)

    reports = StatusReports()
    for route in sorted(cluster.routes, key=_oldest_first_key):
        reports.routes[type(route).__name__, key_of(route)] = builder.add_route(route)
    for state in states:
        _refuse_unavailable_ports(state, cluster.bind_errors)
        reports.gateways[key_of(state.gateway)] = state.gateway_report()
        reports.listener_sets.update(state.listener_set_reports())
    return builder.finish(), reports


class _TableBuilder:
    """Builds the routing table from all Gateways, and then from the routes, beginning with the oldest."""

    def __init__(self, cluster: GatewayRoutingInputs) -> None:
        self._cluster = cluster
        self._table: GatewayTable = {}
        self._parents: dict[ParentKey, RouteParent] = {}
        self._listener_routes: dict[int, ListenerRoutes] = {}  # by the `id` of a ListenerState

    def add_gateway(self, state: GatewayState) -> None:
        for listener in _all_listeners(state):
            self._listener_routes[id(listener)] = _add_listener(self._table, state, listener)
        self._parents.update(_route_parents(state))

    def add_route(self, route: Route) -> list[RouteParentStatus]:
        """Attaches a route, and returns its status at each parent that belongs to this controller."""
        cluster = self._cluster
        kind = type(route).__name__
        namespace = route.metadata.namespace or ""
        hostnames = route.spec.hostnames or ()
        converter = RouteRuleConverter(kind, namespace, cluster.backends, cluster.objects.grants, cluster.policies)
        entries: list[RouteTableEntry] = []
        statuses = []
        for reference in route.spec.parentRefs or ():
            parent = self._parents.get(parent_key(reference, namespace))
            if parent is None:
                continue
            entries = entries or converter.read_entries(route)  # only for a route that has a parent of ours
            for policy in converter.used_policies.values():
                policy.gateways.add(parent.gateway)

            attachments, accepted = attach_route(kind, namespace, hostnames, reference, parent, cluster.labels)
            if accepted.is_true and not converter.has_valid_rule:
                accepted = ConditionReason(False, "UnsupportedValue", "; ".join(converter.unsupported))
            for listener, served_names in attachments:
                if accepted.is_true:
                    _count_route(route, listener, served_names)
                # A route without a valid rule keeps its requests, too. Another route would serve them unfiltered.
                if accepted.is_true or (entries and not converter.has_valid_rule):
                    self._add_entries(entries, listener, served_names)
            conditions = _route_conditions(accepted, converter, route.metadata.generation)
            statuses.append(RouteParentStatus(reference, CONTROLLER, conditions))
        return statuses

    def finish(self) -> GatewayTable:
        """Returns the table, with the entries of each host sorted by precedence."""
        for routes in self._listener_routes.values():
            for entries in routes.hosts.values():
                entries.sort(key=lambda entry: (*entry.match.precedence(), *entry.order))
        return self._table

    def _add_entries(self, entries: list[RouteTableEntry], listener: ListenerState, hostnames: list[str]) -> None:
        hosts = self._listener_routes[id(listener)].hosts
        for hostname in hostnames:
            hosts.setdefault(hostname, []).extend(entries)


def _count_route(route: Route, listener: ListenerState, hostnames: list[str]) -> None:
    kind = type(route).__name__
    listener.routes.add(f"{kind} {key_of(route)}")
    listener.hostnames.setdefault(kind, set()).update(hostnames)


def _route_conditions(
    accepted: ConditionReason, converter: RouteRuleConverter, generation: int | None
) -> list[Condition]:
    conditions = [
        accepted.to_condition("Accepted", generation),
        converter.resolved.to_condition("ResolvedRefs", generation),
    ]
    if converter.unsupported and accepted.is_true:
        dropped = ConditionReason(True, "UnsupportedValue", f"Dropped Rule: {'; '.join(converter.unsupported)}")
        conditions.append(dropped.to_condition("PartiallyInvalid", generation))
    return conditions


def _refuse_unavailable_ports(state: GatewayState, bind_errors: Mapping[Address, str]) -> None:
    for listener in _all_listeners(state):
        error = bind_errors.get(listener.listen_address(state.address), "")
        if error and listener.accepted.is_true:
            listener.accepted = ConditionReason(False, "PortUnavailable", error)


def _oldest_first_key(resource: GatewayResource | Route) -> tuple[str, str]:
    """Returns a sort key by which the oldest object comes first."""
    return str(resource.metadata.creationTimestamp or ""), key_of(resource)


def _evaluate_gateway(gateway: GatewayResource, sets: list[ListenerSet], cluster: GatewayRoutingInputs) -> GatewayState:
    """Returns the state of a Gateway, whose listeners have no routes yet."""
    allowed = [listener_set for listener_set in sets if is_listener_set_allowed(gateway, listener_set, cluster.labels)]
    listeners, *listeners_of_sets = evaluate_listeners(gateway, allowed, cluster.objects)
    listeners_by_set = dict(zip(map(key_of, allowed), listeners_of_sets, strict=True))
    accepted = gateway_accepted_condition(gateway, listeners)

    set_states: list[tuple[ListenerSet, ConditionReason | None, list[ListenerState]]] = []
    for listener_set in sets:
        if key_of(listener_set) not in listeners_by_set:
            set_states.append((listener_set, _NOT_ALLOWED, []))
        elif not accepted.is_true:
            set_states.append((listener_set, _PARENT_NOT_ACCEPTED, []))
        else:
            set_states.append((listener_set, None, listeners_by_set[key_of(listener_set)]))

    address, address_error = cluster.addresses.get(key_of(gateway), ("", None))
    client_certificate, client_certificate_verdict = _client_certificate(gateway, cluster.objects)
    return GatewayState(
        gateway=gateway,
        accepted=accepted,
        address=address,
        address_error=address_error,
        listeners=listeners,
        sets=set_states,
        client_certificate=client_certificate,
        client_certificate_verdict=client_certificate_verdict,
        served_at=cluster.served_at,
    )


def _client_certificate(gateway: GatewayResource, objects: CertificateSources) -> tuple[bytes, ConditionReason | None]:
    """Returns the certificate for backends with its key, and the verdict on the reference; None without one."""
    reference = gateway.spec.tls and gateway.spec.tls.backend and gateway.spec.tls.backend.clientCertificateRef
    if not reference:
        return b"", None
    namespace = gateway.metadata.namespace or ""
    name, error = objects.resolve_secret("Gateway", namespace, reference, invalid="InvalidClientCertificateRef")
    return (b"", error) if error else (objects.secrets[name], RESOLVED)


def _all_listeners(state: GatewayState) -> list[ListenerState]:
    listeners = list(state.listeners)
    for _listener_set, _refusal, listeners_of_set in state.sets:
        listeners += listeners_of_set
    return listeners


def _route_parents(state: GatewayState) -> dict[ParentKey, RouteParent]:
    """Returns the Gateway and its ListenerSets, to which routes can attach."""
    gateway_key = key_of(state.gateway)
    parents = {("Gateway", gateway_key): RouteParent(gateway_key, state.listeners)}
    for listener_set, refusal, listeners in state.sets:
        parents["ListenerSet", key_of(listener_set)] = RouteParent(
            gateway_key, listeners, refusal.message if refusal else ""
        )
    return parents


def _add_listener(table: GatewayTable, state: GatewayState, listener: ListenerState) -> ListenerRoutes:
    """Adds a listener to the table, unless it cannot be served. Returns its routes, which are still empty."""
    routes = ListenerRoutes(listener.connection_mode, listener.certificate)
    if state.address and state.accepted.is_true and listener.is_usable:
        port = table.setdefault(listener.listen_address(state.address), PortRoutes())
        port.has_tls = listener.listener.protocol in ("HTTPS", "TLS")
        port.client_authorities = port.client_authorities or listener.client_authorities
        port.client_certificate = state.client_certificate
        port.listeners[listener.listener.hostname.lower()] = routes
    return routes
