"""Writes the configuration with which nginx serves Ingresses. Pure.

Each route becomes a location with a regular expression. nginx tries these in their order, as the built-in proxy does
with the routes. The directives of a location follow the order of `ReverseProxy`.
"""

import re
import sys
from collections.abc import Mapping

import msgspec

from minik8s.api.ingress_annotations import IngressOptions, Networks
from minik8s.kit.net.own_address import EVERY_ADDRESS
from minik8s.node.ingress.ingresses.cors import cors_headers
from minik8s.node.ingress.ingresses.routing_table import EVERY_HOST, IngressRoute, RoutingTable
from minik8s.node.ingress.reverse_proxy.nginx.directives import (
    ANY,
    REQUEST_HEADERS,
    UNAVAILABLE,
    ConfigurationBuilder,
    NginxBackend,
    NginxConfiguration,
    UnsupportedByNginx,
    quote_argument,
    request_header_directives,
)
from minik8s.node.ingress.reverse_proxy.paths import PathRule, literal_regex

_ARGUMENT_BYTES_MAX = 4000  # nginx reads words of up to 4 KiB.
_REDIRECT_CODES = (301, 302, 303, 307, 308)
_ATOM = r"(?:[\w/.~@:,=%-]|\\(?:[./dw-]|x[0-9a-f]{2})|\[\^?[\w/-][\w/.-]*\])"  # a character, an escape, or a class
_is_plain_regex = re.compile(rf"(?:{_ATOM}[*+?]?|\((?:\?:)?|\)\??|[|$])*", re.ASCII).fullmatch
"""What RE2 and nginx's PCRE read alike, such as `/api(/|$)(.*)`. It repeats no group, which can take PCRE very long."""
_REPETITIONS_MAX = 2
_CHOICES_MAX = 6
_is_plain_rewrite_target = re.compile(r"/(?:[\w/.~@:,=-]|\$[1-9])*", re.ASCII).fullmatch  # /v2/$1


class ListenAddress(msgspec.Struct, frozen=True):
    """An address at which Ingresses are served, for the clients behind one network interface; "": behind any."""

    ip: str
    port: int
    interface: str = ""


class IngressPorts(msgspec.Struct, frozen=True):
    """The address and ports at which Ingresses are served."""

    ip: str
    http: int
    https: int
    extra: tuple[ListenAddress, ...] = ()  # each with one of the two ports

    def addresses(self, port: int) -> list[ListenAddress]:
        """Returns the addresses that need a socket for one of the ports."""
        by_ip = {address.ip: address for address in self.extra if address.port == port}
        by_ip[self.ip] = ListenAddress(self.ip, port)
        return [by_ip[EVERY_ADDRESS]] if EVERY_ADDRESS in by_ip else list(by_ip.values())


def unsupported_features(table: RoutingTable) -> dict[str, str]:
    """Returns something that nginx cannot do for each Ingress that it cannot serve, by NAMESPACE/NAME."""
    features: dict[str, str] = {}
    routes = [route for host_routes in table.hosts.values() for route in host_routes]
    if table.default:
        routes.append(table.default)
    for route in routes:
        try:
            _location(ConfigurationBuilder(), route, https_url="")
        except UnsupportedByNginx as error:
            features.setdefault(route.ingress, str(error))
    return features


def render_ingresses(table: RoutingTable, ports: IngressPorts, certificates: Mapping[str, bytes]) -> NginxConfiguration:
    """Returns the configuration of a table without unsupported features.

    `certificates` are those of Secrets, with keys (PEM). The one for all other hosts has the name "".
    """
    builder = ConfigurationBuilder()
    port_suffix = "" if ports.https == 443 else f":{ports.https}"
    https_url = f"https://$host{port_suffix}$request_uri"
    lines = []
    for name in sorted({EVERY_HOST, *table.hosts, *table.secrets}):
        host = name.replace("*", ANY, 1) or ANY  # a host that this name matches, to look up its routes
        # For nginx, `*` would stand for several labels.
        server_name = _argument(rf"~^[^.]*{literal_regex(name[1:])}\z" if name.startswith("*") else name)
        default = " default_server" if name == EVERY_HOST else ""
        http = _listen_directives(ports, ports.http, default)
        https = _listen_directives(ports, ports.https, f" ssl http2{default}")
        certificate = certificates.get(table.tls_secret_for(host) or "") or certificates[""]
        lines += [
            f"server {{ {http} server_name {server_name};",
            *_locations(builder, table, host, https_url),
            "}",
            f"server {{ {https} server_name {server_name}; {builder.use_certificate(certificate)}",
            *_locations(builder, table, host, https_url=""),
            "}",
        ]
    return builder.build(lines)


def _listen_directives(ports: IngressPorts, port: int, options: str) -> str:
    return " ".join(f"listen {address.ip}:{port}{options};" for address in ports.addresses(port))


def _locations(builder: ConfigurationBuilder, table: RoutingTable, host: str, https_url: str) -> list[str]:
    """Returns the locations of a host. `https_url` is "" at the port for HTTPS."""
    routes = list(table.routes_of_host(host))
    if table.default:
        routes.append(table.default)
    locations = []
    for route in routes:
        wants_tls = route.options.force_ssl_redirect or (route.options.ssl_redirect and table.has_tls(host))
        locations.append(_location(builder, route, https_url if wants_tls else ""))
        if _matches_every_path(route.rule):
            return locations  # No request gets to a later route.
    return [*locations, 'location / { return 404 "default backend - 404"; }']


def _location(builder: ConfigurationBuilder, route: IngressRoute, https_url: str) -> str:
    """Returns the location of a route, which redirects to `https_url` if there is one. Raises UnsupportedByNginx."""
    options = route.options
    if options.backend_protocol in ("GRPC", "GRPCS"):
        raise UnsupportedByNginx("gRPC")  # It cannot accept both HTTP/1 and HTTP/2 at a port without TLS.
    lines = [f"client_max_body_size {min(options.proxy_body_size, sys.maxsize)};"]
    preflight, cors = _cors_directives(builder, options) if options.enable_cors else ("", "")
    if options.is_closed:
        lines.append(UNAVAILABLE)
    elif https_url:
        lines.append(f'return 308 "{https_url}";')
    else:
        lines += [*_redirect_directives(options), preflight, *_forwarding_directives(builder, route)]
    directives = " ".join(line for line in (cors, *lines) if line)
    pattern = "/" if _matches_every_path(route.rule) else f"~ {_argument(_path_regex(route.rule))}"
    return f"location {pattern} {{ {directives} }}"


def _redirect_directives(options: IngressOptions) -> list[str]:
    lines = []
    if options.app_root:
        lines.append(f'if ($uri = "/") {{ return 302 {_argument(f"$scheme://$authority{options.app_root}")}; }}')
    if url := options.temporal_redirect or options.permanent_redirect:
        code = options.temporal_redirect_code if options.temporal_redirect else options.permanent_redirect_code
        if code not in _REDIRECT_CODES:
            raise UnsupportedByNginx(f"redirects with the status {code}")
        lines.append(f"return {code} {_argument(url.replace('$request_uri', '${request_uri}'))};")
    return lines


def _forwarding_directives(builder: ConfigurationBuilder, route: IngressRoute) -> list[str]:
    options = route.options
    lines = []
    if options.denylist_source_range:
        lines.append(f"if ({_is_client_in(builder, options.denylist_source_range)}) {{ return 403; }}")
    if allowed := options.allowlist_source_range or options.whitelist_source_range:
        lines.append(f'if ({_is_client_in(builder, allowed)} = "") {{ return 403; }}')
    if route.rewrite_target and not _is_plain_rewrite_target(route.rewrite_target):
        raise UnsupportedByNginx("a rewrite-target that is not a plain path")

    # The router buffers a body so that the endpoint is chosen afterwards, and the balancer so that it can try another.
    buffering = f"proxy_request_buffering {'on' if options.proxy_request_buffering else 'off'};"
    directives = (
        f"{buffering} proxy_connect_timeout {options.proxy_connect_timeout:.0f}s; "
        f"proxy_read_timeout {options.proxy_read_timeout:.0f}s; proxy_send_timeout {options.proxy_read_timeout:.0f}s;"
    )
    backend = NginxBackend(dict.fromkeys(route.endpoints, 1), options.backend_protocol.lower(), directives)
    lines += [buffering, builder.pass_to(f"{route.backend_name} {route.changes_requests}", backend)]
    if route.rewrite_target:
        lines.append(f"rewrite {_argument(_path_regex(route.rule))} {_argument(route.rewrite_target)} break;")

    headers = dict(REQUEST_HEADERS)
    for name, value in (("Host", options.upstream_vhost), ("X-Forwarded-Prefix", options.x_forwarded_prefix)):
        if value:
            _argument(value)  # raises an error if it is too long
            headers[name] = value
    return [*lines, *request_header_directives(headers)]


def _is_client_in(builder: ConfigurationBuilder, networks: Networks) -> str:
    """Returns a variable that is empty for clients outside of the networks."""
    entries = " ".join(f"{network} 1;" for network in networks)
    return builder.add_block("geo", f"{{ {entries} }}", "$clients")


def _cors_directives(builder: ConfigurationBuilder, options: IngressOptions) -> tuple[str, str]:
    """Returns the directives that answer preflight requests, and those that set headers for the allowed origins."""
    is_open = "*" in options.cors_allow_origin
    origins = ".*" if is_open else "|".join(map(_origin_regex, options.cors_allow_origin))
    headers = cors_headers(msgspec.structs.replace(options, cors_allow_origin=("*",)), "")
    if not is_open:
        headers["Access-Control-Allow-Origin"] = "$http_origin"

    def for_allowed_origins(method: str, value: str, otherwise: str) -> str:
        # The method also keeps the text from being empty, which no pattern of a map would match.
        pattern = _argument(rf"~^{method} (?i:{origins})\z")
        content = f'{{ default "{otherwise}"; {pattern} {_argument(value)}; }}'
        return builder.add_block('map "$request_method $http_origin"', content, "$cors")

    lines = []
    for name, value in headers.items():
        backend_value = f"$upstream_http_{name.lower().replace('-', '_')}"
        variable = for_allowed_origins(method="[^ ]+", value=value, otherwise=backend_value)
        lines.append(f"proxy_hide_header {name}; add_header {name} {variable} always;")
    is_preflight = for_allowed_origins(method="OPTIONS", value="1", otherwise="")
    return f"if ({is_preflight}) {{ return 204; }}", " ".join(lines)


def _origin_regex(allowed: str) -> str:
    scheme, wildcard, domain = allowed.partition("://*.")
    if wildcard:
        return literal_regex(f"{scheme}://") + "[^.]+" + literal_regex(f".{domain}")
    return literal_regex(allowed) or "(?!)"  # The latter matches nothing.


def _matches_every_path(rule: PathRule) -> bool:
    return not rule.is_regex and rule.type != "Exact" and not rule.path.rstrip("/")


def _path_regex(rule: PathRule) -> str:
    """Returns the regular expression of a rule for PCRE, whose `$` would also match before a last line break."""
    if not rule.is_regex:
        if rule.type == "Exact":
            return rf"^{literal_regex(rule.path)}\z"
        return rf"^{literal_regex(rule.path.rstrip('/'))}(?:/|\z)"
    repetitions = rule.path.count("*") + rule.path.count("+")
    choices = rule.path.count("?") + rule.path.count("|")
    if not _is_plain_regex(rule.path) or repetitions > _REPETITIONS_MAX or choices > _CHOICES_MAX:
        raise UnsupportedByNginx(f"the regular expression {rule.path}")
    return f"(?is)^(?:{rule.pattern})".replace("$", r"\z")


def _argument(text: str) -> str:
    """Quotes a text as one word of the configuration. Raises UnsupportedByNginx if it is too long."""
    quoted = quote_argument(text)
    if len(quoted.encode()) > _ARGUMENT_BYTES_MAX:
        raise UnsupportedByNginx("very long paths and annotations")
    return quoted
