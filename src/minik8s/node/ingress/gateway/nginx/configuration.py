"""Writes the configuration with which nginx serves ports of Gateways. Pure.

nginx chooses a server by the host of a request, and a location by its path. For each host and path that the routes
name, the routing table itself is asked which rule applies, so nginx and the built-in proxy decide alike.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from math import gcd, lcm

import msgspec

from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.gateway.filters import NO_FILTERS, Filters
from minik8s.node.ingress.gateway.hostnames import EVERY_HOST, matching_hostnames
from minik8s.node.ingress.gateway.http_routes import HttpRule, RouteTableEntry, WeightedBackend
from minik8s.node.ingress.gateway.kinds import HeaderModifier, RequestRedirect
from minik8s.node.ingress.gateway.routing_table import Address, ListenerRoutes, PortRoutes
from minik8s.node.ingress.http.headers import OWN_HEADERS
from minik8s.node.ingress.reverse_proxy.upstream import TRIES_MAX

_ANY = "\0"  # stands for a part of a host or path that no route names
_PORTS = {"http": 80, "https": 443}
_VALUE_BYTES_MAX = 2048  # nginx reads words of up to 4 KiB
_OF_CONNECTIONS = frozenset(
    (
        *("connection", "content-length", "content-type", "date", "expect", "host"),
        *("keep-alive", "server", "te", "transfer-encoding", "upgrade"),
    )
)

_PLAIN_NAME = re.compile(r"[\w.-]+", re.ASCII).fullmatch
"""Names of headers may also contain characters such as # and $, which have a meaning in a configuration."""
_HYPHENS_MAX = 5


def _underscore_header_variants(name: str) -> dict[str, str]:
    """Returns the spellings of a header with `_` in place of `-`, each with the value by which nginx removes it."""
    spellings = product(*("-_" if character == "-" else character for character in name.lower()))
    return dict.fromkeys(sorted(set(map("".join, spellings)) - {name.lower()}), "")


_REQUEST_HEADERS = {
    **{spelling: "" for name in sorted(OWN_HEADERS) for spelling in _underscore_header_variants(name)},
    "Host": "$authority",
    "Connection": "$connection_option",
    "Upgrade": "$protocol",
    "Proxy": "",
    "Proxy-Authorization": "",
    "Proxy-Connection": "",
    "Trailer": "",
    "X-Original-Forwarded-For": "$http_x_forwarded_for",
    "X-Real-IP": "$remote_addr",
    "X-Forwarded-For": "$remote_addr",
    "X-Forwarded-Host": "$authority",
    "X-Forwarded-Port": "$server_port",
    "X-Forwarded-Proto": "$scheme",
    "X-Forwarded-Scheme": "$scheme",
    "X-Scheme": "$scheme",
}
"""The headers that backends get from the built-in proxy, too."""

_MAIN = f"""\
daemon off;
error_log stderr notice;
worker_processes auto;
pid nginx.pid;
worker_shutdown_timeout 1h;
events {{ worker_connections 16384; }}
http {{
access_log off;
client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi;
scgi_temp_path scgi;
server_tokens off;
default_type text/plain;
server_names_hash_bucket_size 512;
map_hash_bucket_size 512;
variables_hash_max_size 4096;
proxy_headers_hash_max_size 4096;
proxy_headers_hash_bucket_size 512;
underscores_in_headers on;
client_max_body_size 0;
client_header_buffer_size 8k;
large_client_header_buffers 8 8k;
reset_timedout_connection on;
tcp_nodelay on;
keepalive_requests 1000000;
ssl_protocols TLSv1.2 TLSv1.3;
proxy_http_version 1.1;
proxy_request_buffering off;
proxy_buffering off;
proxy_connect_timeout 5s;
proxy_read_timeout 1d;
proxy_send_timeout 1d;
proxy_next_upstream_tries {TRIES_MAX};
proxy_pass_header Date;
proxy_pass_header Server;
proxy_ignore_headers X-Accel-Redirect X-Accel-Expires X-Accel-Limit-Rate X-Accel-Buffering X-Accel-Charset;
map "$host $http_host" $authority {{ "~*^(\\S+) \\1(:\\d+)?$" $http_host; default $host; }}
map $http_upgrade $protocol {{ "~*^h2c$" ""; default $http_upgrade; }}
map $protocol $connection_option {{ "" ""; default upgrade; }}
{"".join(f'proxy_set_header {name} "{value}";' + chr(10) for name, value in _REQUEST_HEADERS.items())}"""


class UnsupportedByNginx(Exception):
    """nginx cannot do what the routes of a port want. The message names it."""


class NginxConfiguration(msgspec.Struct, frozen=True):
    """A configuration. Its text contains the `file_placeholder` of each of its files instead of their paths."""

    text: str
    files: tuple[bytes, ...] = ()
    """Certificates with their keys (PEM)."""


def file_placeholder(number: int) -> str:
    """Returns what stands for the path of a file in the text of a configuration. Nothing else contains NUL."""
    return f"\0{number}\0"


def fill_in_file_paths(text: str, paths: Sequence[str]) -> str:
    """Returns the text of a configuration with the paths of its files."""
    return re.sub("\0([0-9]+)\0", lambda found: paths[int(found[1])], text)


def unsupported_feature(address: Address, port: PortRoutes) -> str:
    """Returns what nginx cannot do for a port; "" if it can serve it."""
    try:
        _ConfigurationWriter({}).render_port(address, port)
    except UnsupportedByNginx as error:
        return str(error)
    return ""


def render_configuration(ports: Mapping[Address, PortRoutes], certificates: Mapping[str, bytes]) -> NginxConfiguration:
    """Returns the configuration for ports that nginx supports. `certificates` are those of Secrets, with keys (PEM)."""
    writer = _ConfigurationWriter(certificates)
    servers = [line for address in sorted(ports) for line in writer.render_port(address, ports[address])]
    blocks = [f"{kind} {name} {content}" for (kind, content), name in writer.blocks.items()]
    return NginxConfiguration(_MAIN + "\n".join([*blocks, *servers, "}", ""]), tuple(writer.files))


class _ConfigurationWriter:
    """Writes the servers of ports, and collects the blocks and files to which they refer."""

    def __init__(self, certificates: Mapping[str, bytes]) -> None:
        self.blocks: dict[tuple[str, str], str] = {}
        """The names of the blocks beside the servers, by their kind and content."""
        self.files: dict[bytes, int] = {}
        self._certificates = certificates

    def render_port(self, address: Address, port: PortRoutes) -> list[str]:
        """Returns the servers of a port, one for each host name. Raises UnsupportedByNginx."""
        if port.server_kind in ("streams", "datagrams"):
            raise UnsupportedByNginx("TLSRoutes, TCPRoutes and UDPRoutes")
        if port.client_authorities:
            raise UnsupportedByNginx("certificates of clients")
        names = {EVERY_HOST, *port.listeners, *(name for each in port.listeners.values() for name in each.hosts)}
        chosen = self._sni_listener_variable(port) if port.has_tls and len(port.listeners) > 1 else ""
        return [line for name in sorted(names) for line in self._render_server(address, port, name, chosen)]

    def _sni_listener_variable(self, port: PortRoutes) -> str:
        """Returns the variable with the number of the listener for which the client has opened its connection.

        It is empty if the client has named no host.
        """
        numbers = {name: str(number) for number, name in enumerate(port.listeners)}
        default = numbers.pop(EVERY_HOST, "none")
        # Without the backslash, a host such as `default` or `include` would be a directive.
        hosts = " ".join(f"{_quote_directive_argument(chr(92) + name)} {number};" for name, number in numbers.items())
        return self._add_block(
            "map $ssl_server_name", f'{{ hostnames; "" ""; default {default}; {hosts} }}', "$listener"
        )

    def _render_server(self, address: Address, port: PortRoutes, name: str, chosen: str) -> list[str]:
        host = name.replace("*", _ANY, 1) or _ANY
        listener = port.listener_for_host(host)
        options = (" ssl http2" if port.has_tls else "") + (" default_server" if name == EVERY_HOST else "")
        entries = (
            next((listener.hosts[each] for each in matching_hostnames(host) if each in listener.hosts), [])
            if listener
            else []
        )
        locations = {"/": ['return 404 "404 Not Found\\n";']}
        locations |= {
            place: self._rule_directives(address, "https" if port.has_tls else "http", rule)
            for place, rule in _server_locations(entries)
        }
        return [
            f"server {{ listen {address[0]}:{address[1]}{options}; server_name {_quote_directive_argument(name)};",
            *(self._tls_directives(port, listener, chosen) if port.has_tls else ()),
            *(f"location {place} {{ {' '.join(lines)} }}" for place, lines in locations.items()),
            "}",
        ]

    def _tls_directives(self, port: PortRoutes, listener: ListenerRoutes | None, chosen: str) -> list[str]:
        if listener is None:
            return ["ssl_reject_handshake on;"]
        number = self.files.setdefault(self._certificates.get(listener.certificate, b""), len(self.files))
        lines = [f"ssl_certificate {file_placeholder(number)}; ssl_certificate_key {file_placeholder(number)};"]
        if chosen:
            # A browser that reuses a connection for a host of another listener has to open a new one.
            number = next(number for number, each in enumerate(port.listeners.values()) if each is listener)
            lines.append(f'if ({chosen} !~ "^({number})?$") {{ return 421 "421 Misdirected Request\\n"; }}')
        return lines

    def _rule_directives(self, address: Address, scheme: str, rule: HttpRule) -> list[str]:
        """Returns what happens with the requests of a location."""
        filters = rule.filters
        if filters.mirrors or filters.cors or (filters.rewrite and filters.rewrite.path):
            raise UnsupportedByNginx("filters that mirror requests, rewrite paths or answer for CORS")
        if rule.request_timeout_s or rule.backend_timeout_s:
            raise UnsupportedByNginx("time limits")
        if filters.redirect:
            return [_redirect_directive(filters.redirect, scheme, address[1])]
        backends = [backend for backend in rule.backends if backend.weight]
        if any(backend.filters != NO_FILTERS for backend in backends):
            raise UnsupportedByNginx("filters of backends")
        if not any(backend.is_valid for backend in backends):
            return ['return 500 "500 Internal Server Error\\n";']
        if not any(backend.target.endpoints for backend in backends):
            return ['return 503 "503 Service Unavailable\\n";']
        connections = "keepalive 256; keepalive_timeout 15s; keepalive_requests 1000000;"
        name = self._add_block("upstream", f"{{ {_upstream_servers(backends)} {connections} }}", "backend")
        return [*_header_directives(filters), f"proxy_pass http://{name};"]

    def _add_block(self, kind: str, content: str, prefix: str) -> str:
        """Adds a block, unless there is an equal one. Returns its name."""
        return self.blocks.setdefault((kind, content), f"{prefix}_{len(self.blocks)}")


def _server_locations(entries: list[RouteTableEntry]) -> Iterator[tuple[str, HttpRule]]:
    """Yields the locations of a server, each with the rule that applies there."""
    examples: dict[str, str] = {}  # The location, and a path for which nginx chooses it.
    by_path: dict[str, list[RouteTableEntry]] = defaultdict(list)
    for entry in entries:
        match = entry.match
        if match.path_type == "RegularExpression" or match.method or match.headers or match.query:
            raise UnsupportedByNginx("matches by regular expressions, methods, headers or parameters")
        path = match.path.path
        by_path[path.rstrip("/")].append(entry)
        if not path.isprintable():
            raise UnsupportedByNginx("paths with control characters")
        if match.path_type == "Exact":
            examples[f"= {_quote_directive_argument(path)}"] = path
        else:
            prefix = path.rstrip("/")
            examples[f"{_quote_directive_argument(prefix + '/')}" if prefix else "/"] = f"{prefix}/{_ANY}"
            if prefix:
                examples[f"= {_quote_directive_argument(prefix)}"] = prefix
    for place, example in examples.items():
        parts = example.split("/")
        # The longest path comes first, as in `entries`.
        possible = (entry for end in range(len(parts), 0, -1) for entry in by_path.get("/".join(parts[:end]), ()))
        yield place, next(entry.rule for entry in possible if entry.match.path.matches(example))


def _upstream_servers(backends: Sequence[WeightedBackend]) -> str:
    """Returns the endpoints of backends. nginx has weights for endpoints alone."""
    endpoints: dict[ServiceEndpoint, int] = {}
    if not all(backend.is_valid and backend.target.endpoints for backend in backends):
        raise UnsupportedByNginx("backends without endpoints beside others")
    if any(backend.target.protocol != "HTTP" for backend in backends):
        raise UnsupportedByNginx("HTTP/2 and TLS to backends")
    shared = lcm(*(len(backend.target.endpoints) for backend in backends))
    for backend in backends:
        for endpoint in backend.target.endpoints:
            if endpoint.is_name:
                raise UnsupportedByNginx("names outside of the cluster")
            weight = backend.weight * shared // len(backend.target.endpoints)
            endpoints[endpoint] = endpoints.get(endpoint, 0) + weight
    unit = gcd(*endpoints.values())
    return " ".join(
        f"server {_bracket_ipv6(endpoint.ip)}:{reachable_port(endpoint.ip, endpoint.port)} "
        f"weight={weight // unit} max_fails=0;"
        for endpoint, weight in endpoints.items()
    )


def _header_directives(filters: Filters) -> list[str]:
    """Returns the directives that change the headers of requests and responses."""
    request = dict(_REQUEST_HEADERS)
    if filters.rewrite and filters.rewrite.hostname:
        request["Host"] = filters.rewrite.hostname
    for name, value in _header_changes(filters.request_headers):
        if name.count("-") > _HYPHENS_MAX:
            raise UnsupportedByNginx(f"changes of the header {name}")
        request = {each: kept for each, kept in request.items() if each.lower() != name.lower()} | {
            name: _check_literal_value(value)
        }
        request = _underscore_header_variants(name) | request
    if filters.request_headers and filters.request_headers.add:
        raise UnsupportedByNginx("headers that are added to those of requests")
    lines = [f"proxy_set_header {name} {_quote_directive_argument(value)};" for name, value in request.items()]
    lines = lines if request != _REQUEST_HEADERS else []  # nginx then uses those of the whole configuration.
    lines += [f"proxy_hide_header {name};" for name, _ in _header_changes(filters.response_headers)]
    response = filters.response_headers or HeaderModifier()
    for each in (*(response.set or ()), *(response.add or ())):
        _check_header_name(each.name)
        lines.append(f"add_header {each.name} {_quote_directive_argument(_check_literal_value(each.value))} always;")
    return lines


def _header_changes(modifier: HeaderModifier | None) -> list[tuple[str, str]]:
    """Returns the headers that are set or removed, with their values; "" if they are removed."""
    if modifier is None:
        return []
    changes = [(each.name, each.value) for each in modifier.set or ()] + [(name, "") for name in modifier.remove or ()]
    for name, _ in changes:
        _check_header_name(name)
    return changes


def _check_header_name(header: str) -> None:
    """Raises UnsupportedByNginx if nginx sets this header itself, or would read its name as more than a word."""
    if header.lower() in _OF_CONNECTIONS or not _PLAIN_NAME(header):
        raise UnsupportedByNginx(f"changes of the header {header}")


def _redirect_directive(redirect: RequestRedirect, scheme: str, port: int) -> str:
    if redirect.path:
        raise UnsupportedByNginx("redirects that change the path")
    new_scheme = redirect.scheme or scheme
    new_port = redirect.port or (_PORTS[new_scheme] if redirect.scheme else port)
    shown_port = "" if new_port == _PORTS[new_scheme] else f":{new_port}"
    return f'return {redirect.statusCode} "{new_scheme}://{redirect.hostname or "$host"}{shown_port}$request_uri";'


def _bracket_ipv6(ip: str) -> str:
    return f"[{ip}]" if ":" in ip else ip


def _check_literal_value(text: str) -> str:
    """Returns a text for use as a value. Raises UnsupportedByNginx if nginx would read it in another way."""
    if "$" in text or not text.isprintable() or len(_quote_directive_argument(text).encode()) > _VALUE_BYTES_MAX:
        raise UnsupportedByNginx("values of headers that are long or contain `$`")
    return text


def _quote_directive_argument(text: str) -> str:
    """Returns a word of the configuration."""
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'
