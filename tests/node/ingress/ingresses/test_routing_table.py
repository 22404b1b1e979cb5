"""Who answers a request: Ingresses in, endpoints out."""

import msgspec
import pytest

from minik8s.api.core_v1 import Service
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.api.networking_v1 import Ingress
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.ingresses.routing_table import RoutingTable, build_routing_table
from minik8s.node.ingress.reverse_proxy.backends import IngressBackends
from tests.node.ingress.factories import NGINX, address_of, backend, backends, ingress, service_document, slice_document

NAMES = ("a", "b", "c", "other")


def table(*ingresses: Ingress) -> RoutingTable:
    return build_routing_table(ingresses, backends(*NAMES))


def answers(found: RoutingTable, url: str) -> str:
    """The name of the service that answers for HOST/PATH; empty: none."""
    host, slash, path = url.partition("/")
    route = found.find_route(host, slash + path)
    return next(name for name in NAMES if (address_of(name),) == route.endpoints) if route else ""


RULES = [
    ("*.town.test", "/", "a"),
    ("*.town.test", "/bus/night", "c"),
    ("*.town.test", "/bus", "b"),
    ("zoo.town.test", "/tickets", "c"),
    ("zoo.town.test", "/bus", "a"),
    ("", "/bus", "other"),
]


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        ("zoo.town.test", ["c", "a", "a", ""]),
        ("pool.town.test", ["a", "b", "c", "a"]),
        *((host, ["", "other", "other", ""]) for host in ("town.test", "www.zoo.town.test", "192.0.2.8")),
    ],
)
def test_most_specific_host_and_longest_path_select_the_backend(host: str, expected: list[str]):
    for rules in (RULES, RULES[::-1]):
        found = table(ingress(*rules))
        assert [answers(found, host + path) for path in ("/tickets", "/bus/7", "/bus/night/2", "/")] == expected


def test_exact_path_takes_precedence_over_an_equal_prefix_path():
    found = table(ingress(("h", "/bus/7", "b")), ingress(("h", "/bus/7", "a"), ("h", "/bus", "c"), path_type="Exact"))
    assert [answers(found, f"h/bus{rest}") for rest in ("", "/7", "/7/", "/8")] == ["c", "a", "b", ""]


def test_ingresses_of_one_host_are_merged_and_the_older_wins():
    found = table(ingress(("h", "/x", "a"), ("h", "/y", "a")), ingress(("h", "/x", "b"), ("h", "/z", "b")))
    assert [answers(found, f"h/{path}") for path in "xyz"] == ["a", "a", "b"]


def test_unmatched_request_goes_to_the_default_backend():
    own = ingress(("h", "/x", "a"), defaultBackend=backend("b"))
    assert [answers(table(own), url) for url in ("h/x", "h/y", "i/x")] == ["a", "b", "b"]
    # One without rules says it for all hosts, also those of others.
    found = table(own, ingress(defaultBackend=backend("c")), ingress(("j", "/x", "a")))
    assert [answers(found, url) for url in ("h/y", "i/x", "j/y")] == ["b", "c", "c"]


def test_a_backend_is_found_by_the_name_or_number_of_its_port():
    http, metrics = ServiceEndpoint("10.0.0.1", 8080), ServiceEndpoint("10.0.0.1", 9091)
    slices = [slice_document("a", http), slice_document("a", metrics, port="metrics")]
    found = IngressBackends(
        [msgspec.convert(service_document("a"), Service)], msgspec.convert(slices, list[EndpointSlice])
    )
    rules = [("h", "/1", 80), ("h", "/2", "http"), ("h", "/3", 9090), ("h", "/4", "metrics")]
    paths = [{"path": path, "pathType": "Exact", "backend": backend("a", port)} for _, path, port in rules]
    made = build_routing_table([ingress(rules=[{"host": "h", "http": {"paths": paths}}])], found)
    assert [made.find_route("h", path).endpoints for _, path, _ in rules] == [(http,), (http,), (metrics,), (metrics,)]


@pytest.mark.parametrize(
    ("conditions", "is_asked"),
    [
        ({}, True),
        ({"ready": False, "serving": False}, False),
        ({"ready": False, "serving": True, "terminating": True}, True),
    ],
)
def test_ready_endpoints_are_used_or_else_serving_ones(conditions: dict[str, bool], is_asked: bool):
    slices = [msgspec.convert(slice_document("a", address_of("a"), **conditions), EndpointSlice)]
    services = [msgspec.convert(service_document("a"), Service)]
    route = build_routing_table([ingress(("h", "/", "a"))], IngressBackends(services, slices)).find_route("h", "/")
    assert route is not None
    assert route.endpoints == ((address_of("a"),) if is_asked else ())


def test_tls_hosts_are_mapped_to_their_certificate_secrets():
    tls = [{"hosts": ["a.x", "*.y"], "secretName": "s"}, {"secretName": "t"}, {"hosts": ["z"]}]
    made = build_routing_table(
        [ingress(("h", "/", "a"), tls=tls)], backends("a"), certificates=["default/s", "default/t"]
    )
    found = {host: made.tls_secret_for(host) for host in ("a.x", "b.y", "h", "z", "else")}
    assert found == {"a.x": "default/s", "b.y": "default/s", "h": "default/t", "z": "", "else": None}
    assert made.errors == {}


@pytest.mark.parametrize(
    ("made", "error"),
    [
        (ingress(("h", "/", "gone")), 'service "default/gone" does not exist'),
        (ingress(defaultBackend=backend("a", 81)), 'service "default/a" has no port 81'),
        (
            ingress(defaultBackend={"resource": {"kind": "StorageBucket", "name": "icons"}}),
            "resource backends are not supported, only Services are",
        ),
        (ingress(("h", "/", "a"), tls=[{"secretName": "s"}]), 'secret "default/s" does not exist'),
        (ingress(("h", "/[", "a"), annotations={NGINX + "use-regex": "true"}), "path '/[': missing ]"),
        (ingress(("h", "/", "a"), annotations={NGINX + "backend-protocol": "FCGI"}), "'FCGI' is not one of \"HTTP\""),
    ],
)
def test_configuration_errors_are_reported(made: Ingress, error: str):
    (message,) = table(made).errors["default/web"]
    assert error in message


@pytest.mark.parametrize("protection", [{"auth-type": "basic"}, {"denylist-source-range": "10.0.0.0/8"}])
@pytest.mark.parametrize(
    ("pattern", "closed"),
    [
        ("/admin(?!/public)", ["/admin", "/Admin/users"]),
        ("/admins?(?!/public)", ["/admin", "/Admin/users"]),
        ("/admin(?!/public)|/shop", ["/admin", "/Admin/users", "/shop"]),
        ("/(?!shop)", ["/admin", "/Admin/users", "/shop"]),
    ],
)
def test_protected_path_that_cannot_be_evaluated_is_not_left_to_another_ingress(
    protection: dict[str, str], pattern: str, closed: list[str]
):
    annotations = {NGINX + name: value for name, value in (protection | {"use-regex": "true"}).items()}
    public = ingress(("h", "/", "a"), ("h", "/Admin/", "a"))
    found = table(public, ingress(("h", pattern, "b"), annotations=annotations))
    paths = ["/admin", "/Admin/users", "/shop"]
    assert [path for path in paths if found.find_route("h", path).options.is_closed] == closed


def test_unprotected_path_that_cannot_be_evaluated_closes_nothing():
    invalid = ingress(("h", "/(?!shop)", "b"), annotations={NGINX + "use-regex": "true"})
    assert answers(table(ingress(("h", "/", "a")), invalid), "h/shop") == "a"


@pytest.mark.parametrize("protection", [{"auth-type": "basic"}, {"whitelist-source-range": "10.0.0.0/8"}])
@pytest.mark.parametrize(
    ("path", "path_type", "host_has_regex", "protected"),
    [
        ("/login", "ImplementationSpecific", False, ["/login", "/login.php", "/LOGIN"]),
        ("/login", "Prefix", False, ["/login"]),
        ("/login", "Prefix", True, ["/login", "/login.php", "/LOGIN"]),
        ("/login", "Exact", True, ["/login", "/login.php", "/LOGIN"]),
        ("/v./admin", "ImplementationSpecific", False, []),
        ("/v./admin", "ImplementationSpecific", True, ["/v1/admin"]),
        ("/v(?!2)", "ImplementationSpecific", True, ["/v1/admin"]),
    ],
)
def test_protected_path_gets_all_requests_that_it_would_get_in_ingress_nginx(
    protection: dict[str, str], path: str, path_type: str, host_has_regex: bool, protected: list[str]
):
    annotations = {NGINX + name: value for name, value in protection.items()}
    public = ingress(("h", "/", "a"), ("h", "/login/help", "a"), annotations={NGINX + "use-regex": str(host_has_regex)})
    found = table(public, ingress(("h", path, "b"), annotations=annotations, path_type=path_type))
    paths = ["/login", "/login.php", "/LOGIN", "/login/help", "/v1/admin", "/shop"]
    assert [path for path in paths if found.find_route("h", path).options.is_protected] == protected


@pytest.mark.parametrize("path_type", ["Prefix", "Exact"])
@pytest.mark.parametrize("regex", [{NGINX + "use-regex": "true"}, {NGINX + "rewrite-target": "/"}])
def test_protected_regular_expression_gets_all_paths_that_begin_with_it(path_type: str, regex: dict[str, str]):
    protected = ingress(
        ("h", "/log[io]n", "b"), annotations={NGINX + "auth-type": "basic"} | regex, path_type=path_type
    )
    found = table(ingress(("h", "/", "a"), ("h", "/login/manual", "a")), protected)
    paths = ["/login", "/login/", "/login.php", "/login/manual", "/log"]
    assert [path for path in paths if found.find_route("h", path).options.is_closed] == paths[:3]


def test_canary_closes_no_further_paths():
    main = ingress(("h", "/", "a"), ("h", "/app", "b"), path_type="ImplementationSpecific")
    canary = ingress(("h", "/app", "c"), annotations={NGINX + "canary": "true"}, path_type="ImplementationSpecific")
    assert [answers(table(main, canary), url) for url in ("h/app", "h/apple")] == ["b", "a"]


@pytest.mark.parametrize(
    ("annotation", "value", "closes_host"),
    [
        ("auth-tls-secret", "default/ca", True),
        ("server-snippet", "location /metrics { deny all; }", True),
        ("server-snippet", "client_header_timeout 5s;", False),
        ("auth-type", "basic", False),
    ],
)
def test_protection_of_a_whole_host_closes_its_other_ingresses(annotation: str, value: str, closes_host: bool):
    public = ingress(("h", "/", "a"), ("other", "/", "a"), name="public")
    found = table(public, ingress(("h", "/api", "b"), name="api", annotations={NGINX + annotation: value}))
    assert found.find_route("h", "/metrics").options.is_closed == closes_host
    assert not found.find_route("other", "/metrics").options.is_closed
    assert any("default/api" in error for error in found.errors.get("default/public", [])) == closes_host


def test_each_host_of_each_ingress_with_client_certificates_is_closed():
    annotations = {NGINX + "auth-tls-secret": "default/ca"}
    public = ingress(*((host, "/", "a") for host in "xyz"), name="public")
    first = ingress(("x", "/api", "b"), ("y", "/api", "b"), name="first", annotations=annotations)
    found = table(public, first, ingress(("z", "/api", "b"), name="second", annotations=annotations))
    assert [host for host in "xyz" if found.find_route(host, "/").options.is_closed] == ["x", "y", "z"]


def test_escapes_in_a_protected_path_do_not_let_it_outrank_a_longer_open_one():
    annotations = {NGINX + "auth-type": "basic"}
    protected = ingress(("h", "/v1.0", "b"), annotations=annotations, path_type="ImplementationSpecific")
    assert answers(table(ingress(("h", "/v1.0/x", "a")), protected), "h/v1.0/x") == "a"


def test_host_with_explicit_rules_does_not_inherit_tls_from_a_catch_all_ingress():
    tls = [{"secretName": "web"}]
    plain, secure = ingress(("plain.example", "/", "b")), ingress(("s.example", "/", "c"), tls=tls)
    found = table(ingress(("", "/", "a"), tls=tls), plain, secure)
    assert [found.has_tls(host) for host in ("other.example", "plain.example", "s.example")] == [True, False, True]
    assert found.tls_secret_for("plain.example") == "default/web", "better than a fake one, for who asks for it"


def test_endpoint_that_is_the_controller_itself_is_skipped_and_reported():
    table = build_routing_table([ingress(("h", "/", "web"))], backends("web"), own=[address_of("web")])
    assert table.find_route("h", "/").endpoints == ()
    assert "is the ingress controller itself" in table.errors["default/web"][0]


def test_rewrite_target_that_changes_no_path_does_not_lead_to_the_controller_itself():
    made = ingress(("h", "/", "web"), annotations={"nginx.ingress.kubernetes.io/rewrite-target": "/"})
    table = build_routing_table([made], backends("web"), own=[address_of("web")])
    assert table.find_route("h", "/").endpoints == ()
