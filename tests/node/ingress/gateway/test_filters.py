"""What the filters and time limits of an HTTPRoute do to requests and responses."""

from collections import Counter
from itertools import product

import pytest

from tests.node.ingress.gateway.traffic import CERTIFICATE
from tests.node.ingress.gateway.world import World, gateway, listener, route, rule, service_at

FRONT = gateway("front", listener(), listener("side", 7000), listener("tls", 443, "HTTPS", tls=CERTIFICATE))
at_both_levels = pytest.mark.parametrize("level", ["rule", "backend"])


def filter_of(type_, **settings):
    field = {"URLRewrite": "urlRewrite", "CORS": "cors"}.get(type_, type_[0].lower() + type_[1:])
    return {"type": type_, field: settings}


def serving(*rules, **more):
    return World(FRONT, route("r", *rules), certificates=["default/cert"], **more)


def filtered(level, filter_, prefix="/", **more):
    if level == "backend":
        return serving(rule(prefix, to={"name": "v1", "filters": [filter_]}), **more)
    return serving(rule(prefix, to=() if "requestRedirect" in filter_ else "v1", filters=[filter_]), **more)


VIA = [{"name": "VIA", "value": "edge"}]


@at_both_levels
@pytest.mark.parametrize(
    ("change", "if_absent", "if_present"),
    [({"add": VIA}, ["edge"], ["cache,edge"]), ({"set": VIA}, ["edge"], ["edge"]), ({"remove": ["Via"]}, [], [])],
)
def test_header_modifiers_change_only_the_named_header_in_any_spelling(level, change, if_absent, if_present):
    for headers, expected in (({"age": "9"}, if_absent), ({"age": "9", "via": "cache"}, if_present)):
        inward = filtered(level, filter_of("RequestHeaderModifier", **change))
        inward.ask(**headers)
        outward = filtered(level, filter_of("ResponseHeaderModifier", **change), answers=headers)
        for result in (inward.heard().headers, outward.response().headers):
            assert (result.getall("via", []), result["age"]) == (expected, "9")


def test_filter_of_one_backend_does_not_apply_to_the_others():
    marked = {"name": "v2", "filters": [filter_of("RequestHeaderModifier", add=VIA)]}
    world = serving(rule(to=["v1", marked, "v3"]))
    seen = {(world.ask(), world.heard().headers.get("via")) for _ in range(9)}
    assert seen == {("v1", None), ("v2", "edge"), ("v3", None)}


@at_both_levels
@pytest.mark.parametrize("code", [None, 301, 303, 307, 308])
def test_redirect_keeps_the_parts_of_the_url_that_it_does_not_name(level, code):
    world = filtered(level, filter_of("RequestRedirect", hostname="new.test", **({"statusCode": code} if code else {})))
    response = world.response("/cart?item=8", "old.test")
    assert (response.status, response.headers["Location"]) == (code or 302, "http://new.test/cart?item=8")
    assert not world.recorder.heard


def test_port_of_a_redirect_is_the_named_one_or_that_of_the_named_scheme_or_the_listeners():
    usual = {"http": 80, "https": 443}
    for at, named_scheme, named_port in product((80, 443, 7000), ("", *usual), (0, 80, 443, 591)):
        scheme = named_scheme or ("https" if at == 443 else "http")
        port = named_port or usual.get(named_scheme, at)
        expected = f"{scheme}://h/" if port == usual[scheme] else f"{scheme}://h:{port}/"
        world = filtered("rule", filter_of("RequestRedirect", scheme=named_scheme, port=named_port))
        assert world.response(port=at).headers["Location"] == expected


def new_prefix(prefix):
    return {"type": "ReplacePrefixMatch", "replacePrefixMatch": prefix}


@at_both_levels
@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (new_prefix("/archive/2019"), ["/archive/2019", "/archive/2019/", "/archive/2019/news/a%2Fb?q=%20"]),
        (new_prefix("/"), ["/", "/", "/news/a%2Fb?q=%20"]),
        (new_prefix(""), ["/", "/", "/news/a%2Fb?q=%20"]),
        ({"type": "ReplaceFullPath", "replaceFullPath": "/gone"}, ["/gone", "/gone", "/gone?q=%20"]),
    ],
)
def test_redirects_and_rewrites_change_paths_alike(level, change, expected):
    redirecting = filtered(level, filter_of("RequestRedirect", path=change), "/news")
    rewriting = filtered(level, filter_of("URLRewrite", path=change), "/news")
    for path, result in zip(("/news", "/news/", "/news/news/a%2Fb?q=%20"), expected, strict=True):
        assert redirecting.response(path).headers["Location"] == f"http://h{result}"
        assert (rewriting.ask(path), rewriting.heard().target) == ("v1", result)


@at_both_levels
def test_backend_learns_the_original_of_a_rewritten_host(level):
    world = filtered(level, filter_of("URLRewrite", hostname="bucket.internal"))
    world.ask("/logo.png?v=2", "shop.test")
    assert (world.heard().authority, world.heard().target) == ("bucket.internal", "/logo.png?v=2")
    assert world.heard().headers["X-Forwarded-Host"] == "shop.test"


@pytest.mark.parametrize(
    ("timeouts", "seconds"),
    [
        (None, 0),
        ({"request": "1m15s"}, 75),
        ({"backendRequest": "250ms"}, 0.25),
        ({"request": "9s", "backendRequest": "4s"}, 4),
    ],
)
def test_shorter_time_limit_applies(timeouts, seconds):
    world = serving(rule(to="v1", **({"timeouts": timeouts} if timeouts else {})))
    world.ask()
    assert world.recorder.heard[0][0].total_timeout_s == seconds


@pytest.mark.parametrize(
    ("share", "copies"), [({"percent": 75}, 36), ({"fraction": {"numerator": 5, "denominator": 12}}, 20)]
)
def test_each_mirror_gets_its_own_share_of_the_requests(share, copies):
    some = filter_of("RequestMirror", backendRef={"name": "v1", "port": 80}, **share)
    every = filter_of("RequestMirror", backendRef={"name": "v2", "port": 80})
    world = serving(rule(to="v3", filters=[some, every]))
    for _ in range(48):
        world.response()
    counts = Counter(service_at(target.endpoints) for target, _ in world.recorder.heard)
    assert dict(counts) == {"v1": pytest.approx(copies, abs=2), "v2": 48, "v3": 48}


@pytest.mark.parametrize(
    ("origin", "is_allowed"),
    [
        ("http://localhost:5173", True),
        ("http://localhost", False),
        ("https://eu.till.shop.test", True),
        ("http://till.shop.test", False),
        ("https://workshop.test", False),
    ],
)
def test_only_allowed_origins_get_cors_headers(origin, is_allowed):
    cors = filter_of(
        "CORS",
        allowOrigins=["https://*.shop.test", "http://localhost:5173"],
        allowMethods=["PUT", "PATCH", "DELETE"],
        allowHeaders=["if-match"],
        exposeHeaders=["etag", "link"],
        allowCredentials=True,
        maxAge=45,
    )
    granted = {
        "Allow-Origin": origin,
        "Allow-Methods": "PUT, PATCH, DELETE",
        "Allow-Headers": "if-match",
        "Expose-Headers": "etag, link",
        "Allow-Credentials": "true",
        "Max-Age": "45",
    }
    expected = {f"Access-Control-{name}": value for name, value in granted.items()} | {"Vary": "Origin"}
    world = filtered("rule", cors)
    preflight = world.response(method="OPTIONS", Origin=origin, Access_Control_Request_Method="PATCH")
    assert dict(preflight.headers) == (expected if is_allowed else {})
    response = world.response(method="PATCH", Origin=origin)
    assert response.headers.get("Access-Control-Allow-Origin") == (origin if is_allowed else None)


def test_unsupported_filter_invalidates_only_its_httproute_rule():
    extension = filter_of("ExtensionRef", group="x.io", kind="Filter", name="x")
    world = serving(rule("/x", to="v1", filters=[extension]), rule(to="v2"))
    assert [world.ask(path) for path in ("/x", "/")] == [500, "v2"]
    assert world.reason("httproutes/r", "PartiallyInvalid") == "True UnsupportedValue"
    world = filtered("rule", extension)
    assert world.reason("httproutes/r", "Accepted") == "False UnsupportedValue"
    assert world.attached("front") == [0, 0, 0]


def test_route_with_only_an_unsupported_filter_keeps_its_requests_from_other_routes():
    extension = filter_of("ExtensionRef", group="x.io", kind="Login", name="x")
    admin = route("admin", rule("/admin", to="v1", filters=[extension]))
    world = World(gateway("front", listener("http")), route("shop", rule(to="v2")), admin)
    assert [world.ask(path) for path in ("/admin", "/")] == [500, "v2"]
