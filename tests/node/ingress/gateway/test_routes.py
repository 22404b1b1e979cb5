"""Rules of the Gateway API for routes and filters that its conformance tests leave out."""

import msgspec
import pytest
from multidict import CIMultiDict

from minik8s.node.ingress.gateway.filters import modify_headers, modify_request_headers
from minik8s.node.ingress.gateway.kinds import GRPCRoute, HeaderModifier
from tests.node.ingress.gateway.world import Document, World, gateway, listener, made, match, route, rule

FRONT = gateway("front", listener())


def grpc_route(hosts: tuple[str, ...] = (), created: int = 1, **methods: Document) -> GRPCRoute:
    """A route with a rule for each Service."""
    rules = [rule({"method": method}, to=service) for service, method in methods.items()]
    spec = {"parentRefs": [{"name": "front"}], "hostnames": hosts, "rules": rules}
    return made("GRPCRoute", "g", spec, created=created)


def cors_world(answers: dict[str, str], **cors: object) -> World:
    return World(FRONT, route("r", rule(to="v1", filters=[{"type": "CORS", "cors": cors}])), answers=answers)


def test_grpc_service_match_takes_precedence_over_method_match():
    world = World(FRONT, grpc_route(v1={"method": "GetAllOfThem"}, v2={"service": "s"}))
    assert [world.ask(path, method="POST") for path in ("/s/GetAllOfThem", "/t/GetAllOfThem")] == ["v2", "v1"]


def test_grpcroute_matches_service_and_method_as_separate_regular_expressions():
    world = World(FRONT, grpc_route(v1={"type": "RegularExpression", "service": "^s$", "method": "Get|List"}))
    assert [world.ask(path, method="POST") for path in ("/s/Get", "/s/List", "/t/List")] == ["v1", "v1", 404]


@pytest.mark.parametrize(
    ("host", "created", "accepted"),
    [("a.example", 3, ["httproutes/r"]), ("*.example", 1, ["grpcroutes/g"]), ("b.example", 3, None)],
)
def test_older_route_wins_a_hostname_conflict_between_httproute_and_grpcroute(host, created, accepted):
    http = route("r", rule(to="v1"), hosts=["a.example"], created=2)
    world = World(FRONT, http, grpc_route((host,), created, v2={"service": "s"}))
    for name in ("httproutes/r", "grpcroutes/g"):
        expected = "True Accepted" if accepted is None or name in accepted else "False HostnameConflict"
        assert world.reason(name, "Accepted") == expected
    assert world.ask("/s/Get", "a.example", method="POST") == ("v2" if created == 1 else "v1")


def test_query_parameter_names_are_matched_case_sensitively():
    world = World(FRONT, route("r", rule(match(query="id=1&ID=2"), to="v1")))
    assert [world.ask(path) for path in ("/?id=1", "/?id=1&ID=2")] == [404, "v1"]


def test_header_modifier_adds_set_cookie_as_a_separate_header():
    headers = CIMultiDict([("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")])
    modify_headers(headers, msgspec.convert({"add": [{"name": "set-cookie", "value": "c=3"}]}, HeaderModifier))
    assert headers.getall("Set-Cookie") == ["a=1", "b=2", "c=3"]


def test_request_header_modifier_also_removes_underscore_variants_of_a_header():
    headers = CIMultiDict(X_User="admin", X_Role="admin", X_Other="1")
    modifier = {"set": [{"name": "X-User", "value": "guest"}], "remove": ["x-role"]}
    modify_request_headers(headers, msgspec.convert(modifier, HeaderModifier))
    assert dict(headers) == {"X_Other": "1", "X-User": "guest"}


@pytest.mark.parametrize(("vary", "expected"), [("Cookie", "Cookie,Origin"), ("Cookie, origin", "Cookie, origin")])
def test_cors_filter_adds_origin_to_the_vary_header(vary: str, expected: str):
    world = cors_world({"Vary": vary}, allowOrigins=["https://a.example"])
    assert world.response(Origin="https://a.example").headers["Vary"] == expected


@pytest.mark.parametrize(
    ("allowed", "is_allowed"),
    [("https://a.example:443", True), ("https://*.example:443", True), ("https://a.example:80", False)],
)
def test_cors_origin_without_a_port_matches_the_default_port(allowed: str, is_allowed: bool):
    response = cors_world({}, allowOrigins=[allowed]).response(Origin="https://a.example")
    assert ("Access-Control-Allow-Origin" in response.headers) == is_allowed


@pytest.mark.parametrize(("has_credentials", "expected"), [(False, "*"), (True, "X-A, X-B")])
def test_cors_expands_wildcard_expose_headers_when_credentials_are_allowed(has_credentials: bool, expected: str):
    cors = {"allowOrigins": ["*"], "exposeHeaders": ["*"], "allowCredentials": has_credentials}
    response = cors_world({"X-A": "1", "X-B": "2"}, **cors).response(Origin="https://a.example")
    assert response.headers["Access-Control-Expose-Headers"] == expected


def test_bytes_that_are_not_utf8_are_matched_and_rewritten_without_damage():
    rewrite = {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/b"}}}
    by_header = {"headers": [{"name": "X", "type": "RegularExpression", "value": "a."}]}
    rules = rule("/a", to="v1", filters=[rewrite]), rule(match("/c.", "RegularExpression") | by_header, to="v2")
    world = World(gateway("front", listener()), route("r", *rules))
    assert world.ask("//a/caf%E9") == "v1"
    assert world.heard().target == "/b/caf%E9"
    assert world.ask("/c%E9", X="a\udce9") == "v2"
