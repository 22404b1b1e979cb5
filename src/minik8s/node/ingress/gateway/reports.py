"""Composes the statuses of Gateways, ListenerSets and their listeners. Pure."""

from collections.abc import Callable

import msgspec

from minik8s.api.meta_v1 import key_of
from minik8s.node.ingress.gateway.client_validation import allows_any_client
from minik8s.node.ingress.gateway.conditions import Verdict
from minik8s.node.ingress.gateway.kinds import Condition, GatewayResource, ListenerSet, RouteParentStatus
from minik8s.node.ingress.gateway.listener_sets import set_verdict
from minik8s.node.ingress.gateway.listeners import ListenerState
from minik8s.node.ingress.gateway.table import Address


class ListenerReport(msgspec.Struct):
    """The status of a listener."""

    name: str
    supportedKinds: list[dict[str, str]]
    attachedRoutes: int
    conditions: list[Condition]


class GatewayReport(msgspec.Struct):
    """The status of a Gateway."""

    addresses: list[dict[str, str]]
    conditions: list[Condition]
    listeners: list[ListenerReport]
    attachedListenerSets: int = 0


class ListenerSetReport(msgspec.Struct):
    """The status of a ListenerSet."""

    conditions: list[Condition]
    listeners: list[ListenerReport]


class StatusReports(msgspec.Struct):
    """The statuses of Gateways, ListenerSets and routes; those of a route are for the Gateways of this controller."""

    gateways: dict[str, GatewayReport] = msgspec.field(default_factory=dict)
    listener_sets: dict[str, ListenerSetReport] = msgspec.field(default_factory=dict)
    routes: dict[tuple[str, str], list[RouteParentStatus]] = msgspec.field(default_factory=dict)
    """By the kind and key of the route."""


class GatewayState(msgspec.Struct):
    """A Gateway with all that its status depends on."""

    gateway: GatewayResource
    accepted: Verdict
    address: str
    address_error: Verdict | None
    """Why the Gateway has no address."""
    listeners: list[ListenerState]
    sets: list[tuple[ListenerSet, Verdict | None, list[ListenerState]]]
    """Its ListenerSets, each with the reason for which it is refused, and its listeners."""
    client_certificate: bytes = b""
    """The certificate that backends get, with its key (PEM)."""
    client_certificate_verdict: Verdict | None = None
    """Whether the reference to this certificate is valid; None if there is none."""
    served_at: Callable[[Address], str] = "{0[0]}:{0[1]}".format
    """Returns where and how a port is served; "" while it is not."""

    def report(self) -> GatewayReport:
        """Returns the status of the Gateway."""
        generation = self.gateway.metadata.generation
        verdicts = {"Accepted": self.accepted, "Programmed": self._programmed()}
        if self.client_certificate_verdict:
            verdicts["ResolvedRefs"] = self.client_certificate_verdict
        if allows_any_client(self.gateway):
            why = "Clients without a valid certificate are served"
            verdicts["InsecureFrontendValidationMode"] = Verdict(True, "ConfigurationChanged", why)
        return GatewayReport(
            [{"type": "IPAddress", "value": self.address}] if self.address else [],
            _conditions(verdicts, generation),
            [self._listener(state, generation) for state in self.listeners],
            sum(1 for _, refusal, states in self.sets if refusal is None and set_verdict(states).is_true),
        )

    def set_reports(self) -> dict[str, ListenerSetReport]:
        """Returns the statuses of the Gateway's ListenerSets by their keys."""
        reports = {}
        for each, refusal, states in self.sets:
            accepted = refusal or set_verdict(states)
            if not accepted.is_true:
                programmed = accepted
            elif not self._programmed().is_true:
                programmed = Verdict(False, "ParentNotProgrammed", "The Gateway is not served")
            elif any(self._served(state).is_true for state in states):
                programmed = Verdict(True, "Programmed", f"Listening at {self.address}")
            else:
                programmed = Verdict(False, "Pending", "No listener is served yet")
            generation = each.metadata.generation
            listeners = [self._listener(state, generation) for state in states]
            verdicts = {"Accepted": accepted, "Programmed": programmed}
            reports[key_of(each)] = ListenerSetReport(_conditions(verdicts, generation), listeners)
        return reports

    def _programmed(self) -> Verdict:
        """Returns whether at least one listener of the Gateway is served."""
        if not self.accepted.is_true:
            return Verdict(False, "Invalid", self.accepted.message)
        if self.address_error:
            return self.address_error
        if not any(state.is_usable for state in self.listeners):
            return Verdict(False, "Invalid", "No listener is valid")
        if any(self._served(state).is_true for state in self.listeners):
            return Verdict(True, "Programmed", f"Listening at {self.address}")
        return Verdict(False, "Pending", "No listener is served yet")

    def _listener(self, state: ListenerState, generation: int | None) -> ListenerReport:
        verdicts = {
            "Accepted": state.accepted,
            "ResolvedRefs": state.resolved,
            "Programmed": self._served(state),
            "Conflicted": Verdict(bool(state.conflict), state.conflict or "NoConflicts"),
        }
        kinds = [{"group": kind.group, "kind": kind.kind} for kind in state.kinds]
        return ListenerReport(state.listener.name, kinds, len(state.routes), _conditions(verdicts, generation))

    def _served(self, state: ListenerState) -> Verdict:
        """Returns whether a listener is served."""
        if not state.is_usable:
            why = (state.resolved if state.accepted.is_true else state.accepted).message
            return Verdict(False, state.conflict or "Invalid", why)
        if not self.accepted.is_true:
            return Verdict(False, "Invalid", "The Gateway is not accepted")
        if self.address and (served := self.served_at(state.address(self.address))):
            return Verdict(True, "Programmed", f"Listening at {served}")
        return Verdict(False, "Pending", "The port is not open yet")


def _conditions(verdicts: dict[str, Verdict], generation: int | None) -> list[Condition]:
    return [verdict.condition(type_, generation) for type_, verdict in verdicts.items()]
