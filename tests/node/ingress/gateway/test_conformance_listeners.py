"""The cases of the conformance tests of the Gateway API for ListenerSets and certificates, by the names that they have
there.
"""

from typing import Any

import pytest

from tests.node.ingress.gateway.cases import Case, adding_to
from tests.node.ingress.gateway.world import World, authority, gateway, grant, listener, listener_set, route, rule

CASES: dict[str, Case] = {}
case = adding_to(CASES)


def allowing(from_: str = "", *listeners: dict, **selector: Any) -> Any:
    """A Gateway for the ListenerSets of some namespaces; "": it does not say which."""
    allowed = {"allowedListeners": {"namespaces": {"from": from_, **selector}}} if from_ else {}
    return gateway("front", *(listeners or [listener(hostname="gateway.example")]), **allowed)


def attached_sets(world: World) -> int:
    return int(world.statuses["gateways", "default/front"]["attachedListenerSets"])


def own(name: str = "own", **more: Any) -> dict:
    """A listener with a hostname of its own."""
    return listener(name, hostname=f"{name}.example", **more)


def to_set(name: str, *, namespace: str = "default", **more: Any) -> dict:
    return {"kind": "ListenerSet", "name": name, "namespace": namespace, **more}


def verdicts(world: World, key: str) -> list[str]:
    return [world.reason(f"listenersets/{key}", type_) for type_ in ("Accepted", "Programmed")]


SETS = [listener_set("near", own("near")), listener_set("far", own("far"), namespace="other")]


@case("ListenerSetDefaultNotAllowed")
def _() -> None:
    world = World(allowing(), *SETS, route("r", rule(to="v1"), parent=to_set("near")))
    assert verdicts(world, "near") == ["False NotAllowed", "False NotAllowed"]
    assert attached_sets(world) == 0
    assert world.reason("httproutes/r", "Accepted") == "False NoMatchingParent"
    assert world.ask(host="near.example") == 404
    assert world.reason("gateways/front", "Accepted") == "True Accepted"


@case("ListenerSetAllowedNamespaceNone")
def _() -> None:
    world = World(allowing("None"), *SETS)
    assert verdicts(world, "near") == ["False NotAllowed", "False NotAllowed"]
    assert attached_sets(world) == 0


@case("ListenerSetAllowedNamespaceSame")
def _() -> None:
    world = World(allowing("Same"), *SETS)
    assert verdicts(world, "near") == ["True Accepted", "True Programmed"]
    assert verdicts(world, "other/far") == ["False NotAllowed", "False NotAllowed"]
    assert attached_sets(world) == 1


@case("ListenerSetAllowedNamespaceSelector")
def _() -> None:
    world = World(allowing("Selector", selector={"matchLabels": {"team": "b"}}), *SETS)
    assert verdicts(world, "near") == ["False NotAllowed", "False NotAllowed"]
    assert verdicts(world, "other/far") == ["True Accepted", "True Programmed"]
    assert attached_sets(world) == 1


@case("ListenerSetHTTPRouting")
def _() -> None:
    routes = [
        route("at-gateway", rule(to="v1")),
        route("at-set", rule(to="v2"), parent=to_set("near")),
        route("at-one", rule("/one", to="v3"), parent=to_set("near", sectionName="second")),
    ]
    world = World(allowing("All"), listener_set("near", own("first"), own("second")), *routes)
    hosts = ("gateway.example", "first.example", "second.example", "other.example")
    assert [world.ask(host=host) for host in hosts] == ["v1", "v2", "v2", 404]
    assert [world.ask("/one", host) for host in hosts] == ["v1", "v2", "v3", 404]
    status = world.statuses["listenersets", "default/near"]
    assert [each["attachedRoutes"] for each in status["listeners"]] == [1, 2]
    assert world.attached("front") == [1]


@case("ListenerSetAllowedRoutesNamespaces")
def _() -> None:
    near = listener_set("near", own("all", allow="All"), own("same"), own("selected", allow="b"))
    routes = [
        route("near", rule("/near", to="v1"), parent=to_set("near")),
        route("far", rule("/far", to="v2"), parent=to_set("near"), namespace="other"),
    ]
    far = listener_set("far", own("far"), namespace="other")
    strange = route("strange", rule(to="v1"), parent=to_set("far", namespace="other"))
    world = World(allowing("All"), near, far, strange, *routes)
    status = world.statuses["listenersets", "default/near"]
    assert [each["attachedRoutes"] for each in status["listeners"]] == [2, 1, 1]
    assert [world.ask("/near", f"{name}.example") for name in ("all", "same", "selected")] == ["v1", "v1", 404]
    # `Same` is the namespace of the ListenerSet, not that of the Gateway.
    assert world.reason("httproutes/strange", "Accepted") == "False NotAllowedByListeners"


@case("ListenerSetAllowedRoutesSupportedKinds")
def _() -> None:
    world = World(allowing("All"), listener_set("near", own("tls-only", kinds=["TLSRoute"])))
    assert world.reason("listenersets/near", "ResolvedRefs", listener="tls-only") == "False InvalidRouteKinds"


@case("ListenerSetDualParentRefIndependence")
def _() -> None:
    both = route("both", rule(to="v1"))
    both.spec.parentRefs = (*(both.spec.parentRefs or ()), *(SET_PARENT.spec.parentRefs or ()))
    world = World(allowing("All"), *SETS, both)
    parents = world.statuses["httproutes", "default/both"]["parents"]
    assert [parent["parentRef"].get("kind") for parent in parents] == [None, "ListenerSet"]
    assert [parent["conditions"][0]["status"] for parent in parents] == ["True", "True"]
    assert [world.ask(host=host) for host in ("gateway.example", "near.example")] == ["v1", "v1"]


SET_PARENT = route("at-set", parent=to_set("near"))


@case("ListenerSetGatewayParentSectionNameNotFound")
def _() -> None:
    # Routes reach the listeners of a ListenerSet through it, not through the Gateway.
    world = World(allowing("All"), *SETS, route("r", rule(to="v1"), parent={"name": "front", "sectionName": "near"}))
    assert world.reason("httproutes/r", "Accepted") == "False NoMatchingParent"
    assert world.ask(host="near.example") == 404


@case("ListenerSetRouteStatusScopedToParentRef")
def _() -> None:
    world = World(allowing("All"), *SETS, route("r", rule(to="v1"), parent=to_set("near")))
    [parent] = world.statuses["httproutes", "default/r"]["parents"]
    assert parent["parentRef"]["kind"] == "ListenerSet"
    assert world.attached("front") == [0]


CONFLICTS = {"Accepted": "False", "Programmed": "False", "Conflicted": "True"}


@pytest.mark.parametrize(("reason", "more"), [("HostnameConflict", {}), ("ProtocolConflict", {"protocol": "TCP"})])
def test_listener_conflict_is_won_by_the_gateway_then_by_the_older_listener_set(reason: str, more: dict) -> None:
    """ListenerSetHostnameConflict, ListenerSetProtocolConflict."""

    def rival(name: str) -> dict:
        return own(name, **more) | ({"hostname": ""} if more else {})

    sets = [
        listener_set("older", own("older"), rival("of-gateway"), own("of-set"), created=1),
        listener_set("refused", rival("of-gateway"), created=2),
        listener_set("newer", own("newer"), rival("of-set"), created=3),
        listener_set("late", rival("of-set"), created=4),
    ]
    front = allowing("Same", own("gateway"), own("of-gateway"))
    world = World(front, *reversed(sets), route("r", rule(to="v1")), route("s", rule(to="v2"), parent=to_set("older")))
    for name in ("older", "newer"):
        assert verdicts(world, name) == ["True ListenersNotValid", "True Programmed"]
    for name in ("refused", "late"):
        assert verdicts(world, name) == ["False ListenersNotValid", "False ListenersNotValid"]
    for name, each in (("older", "of-gateway"), ("refused", "of-gateway"), ("newer", "of-set"), ("late", "of-set")):
        for type_, status in CONFLICTS.items():
            assert world.reason(f"listenersets/{name}", type_, listener=each) == f"{status} {reason}"
    assert world.reason("listenersets/older", "Accepted", listener="of-set") == "True Accepted"
    assert world.reason("gateways/front", "Accepted", listener="of-gateway") == "True Accepted"
    assert attached_sets(world) == 2
    assert [world.ask(host=host) for host in ("of-gateway.example", "of-set.example")] == ["v1", "v2"]


@case("ListenerSetReferenceGrant")
def _() -> None:
    tls = {"certificateRefs": [{"name": "cert", "namespace": "other"}]}
    secured = listener_set("secured", own("tls", port=443, protocol="HTTPS", tls=tls))
    granted = grant("other", of="default", to="Secret", kind="ListenerSet")
    for grants, expected in (((), "False RefNotPermitted"), ((granted,), "True ResolvedRefs")):
        world = World(allowing("All"), secured, *grants, certificates=["other/cert"])
        assert world.reason("listenersets/secured", "ResolvedRefs", listener="tls") == expected
        accepted = "True Accepted" if grants else "False ListenersNotValid"
        assert world.reason("listenersets/secured", "Accepted") == accepted
    # A grant for Gateways is none for ListenerSets.
    world = World(allowing("All"), secured, grant("other", of="default", to="Secret", kind="Gateway"))
    assert world.reason("listenersets/secured", "ResolvedRefs", listener="tls") == "False RefNotPermitted"


def test_listener_set_of_a_rejected_gateway_gets_parent_not_accepted() -> None:
    front = allowing("All")
    front.spec.listeners = [*gateway("x", listener(protocol="SCTP")).spec.listeners]
    world = World(front, *SETS, route("r", rule(to="v1"), parent=to_set("near")))
    assert verdicts(world, "near") == ["False ParentNotAccepted", "False ParentNotAccepted"]
    assert world.ask(host="near.example") == 404


# Certificates of clients.


def secured(port: int = 443, name: str = "https") -> dict:
    return listener(name, port=port, protocol="HTTPS", tls={"certificateRefs": [{"name": "cert"}]})


def requiring(*references: dict, mode: str = "AllowValidOnly") -> dict:
    return {"validation": {"caCertificateRefs": references, "mode": mode}}


def ca(name: str = "ca", kind: str = "ConfigMap", **more: str) -> dict:
    return {"group": "", "kind": kind, "name": name, **more}


def with_frontend(default: dict, per_port: dict[int, dict] | None = None, *more: Any) -> World:
    per_port = per_port or {}
    ports = [{"port": port, "tls": tls} for port, tls in per_port.items()]
    listeners = [secured(), *(secured(port, f"https-{port}") for port in per_port if port != 80), listener()]
    front = gateway("front", *listeners, tls={"frontend": {"default": default, "perPort": ports}})
    return World(front, route("r", rule(to="v1")), *more, certificates=["default/cert"])


def authorities(world: World) -> dict[int, str]:
    return {port: routes.client_authorities for (_, port), routes in world.table.items()}


@case("GatewayFrontendClientCertificateValidation")
def _() -> None:
    world = with_frontend(requiring(ca()), {8443: requiring(ca("ca", namespace="default")), 9443: {}})
    assert authorities(world) == {443: authority(), 8443: authority(), 9443: "", 80: ""}
    assert world.reason("gateways/front", "Programmed", listener="https") == "True Programmed"


@case("GatewayFrontendClientCertificateValidationInsecureFallback")
def _() -> None:
    world = with_frontend(requiring(ca(), mode="AllowInsecureFallback"))
    assert authorities(world) == {443: "", 80: ""}
    assert world.reason("gateways/front", "InsecureFrontendValidationMode") == "True ConfigurationChanged"
    strict = with_frontend(requiring(ca()))
    types = [each["type"] for each in strict.statuses["gateways", "default/front"]["conditions"]]
    assert types == ["Accepted", "Programmed"]


@case("GatewayInvalidFrontendClientCertificateValidation")
def _() -> None:
    references = {
        7443: (ca("missing"), "InvalidCACertificateRef"),
        7444: (ca("no-ca"), "InvalidCACertificateRef"),
        8443: (ca("v2", kind="Service"), "InvalidCACertificateKind"),
        6443: (ca("ca", namespace="other"), "RefNotPermitted"),
    }
    per_port = {port: requiring(reference) for port, (reference, _) in references.items()}
    world = with_frontend(requiring(ca()), per_port)
    for port, (_, reason) in references.items():
        assert world.reason("gateways/front", "ResolvedRefs", listener=f"https-{port}") == f"False {reason}"
        assert world.reason("gateways/front", "Accepted", listener=f"https-{port}") == "False NoValidCACertificate"
        assert world.reason("gateways/front", "Programmed", listener=f"https-{port}") == "False Invalid"
    assert world.reason("gateways/front", "Programmed", listener="https") == "True Programmed"
    assert set(authorities(world)) == {443, 80}
    allowed = grant("other", of="default", to="ConfigMap", kind="Gateway")
    assert authorities(with_frontend({}, per_port, allowed))[6443] == authority()


@case("GatewayFrontendInvalidDefaultClientCertificateValidation")
def _() -> None:
    world = with_frontend(requiring(ca("missing")), {80: requiring(ca())})
    assert world.reason("gateways/front", "Accepted", listener="https") == "False NoValidCACertificate"
    assert world.reason("gateways/front", "Programmed", listener="http") == "True Programmed"
    assert world.ask() == "v1"
    assert set(authorities(world)) == {80}


def test_one_invalid_ca_certificate_of_several_closes_the_port() -> None:
    world = with_frontend(requiring(ca(), ca("missing")))
    assert world.reason("gateways/front", "Accepted", listener="https") == "True Accepted"
    assert world.reason("gateways/front", "ResolvedRefs", listener="https") == "False InvalidCACertificateRef"
    assert set(authorities(world)) == {80}


# Certificates for backends.


def with_backend(*more: Any, **reference: str) -> World:
    front = gateway("front", listener(), tls={"backend": {"clientCertificateRef": reference}})
    return World(front, *more, certificates=["default/cert", "other/cert"])


@case("GatewayTLSBackendClientCertificate")
def _() -> None:
    world = with_backend(name="cert")
    assert world.reason("gateways/front", "ResolvedRefs") == "True ResolvedRefs"
    [routes] = world.table.values()
    assert routes.client_certificate == b"default/cert"


@case("GatewayInvalidTLSBackendConfiguration")
def _() -> None:
    references = [
        ({"name": "missing"}, "InvalidClientCertificateRef"),
        ({"name": "cert", "group": "wrong.example"}, "InvalidClientCertificateRef"),
        ({"name": "cert", "kind": "WrongKind"}, "InvalidClientCertificateRef"),
        ({"name": "cert", "namespace": "other"}, "RefNotPermitted"),
    ]
    for reference, reason in references:
        world = with_backend(**reference)
        assert world.reason("gateways/front", "ResolvedRefs") == f"False {reason}"
        assert world.reason("gateways/front", "Accepted") == "True Accepted"


@pytest.mark.parametrize("name", CASES)
def test_passes_the_upstream_listener_set_or_certificate_conformance_case(name: str) -> None:
    CASES[name]()
