"""Builds the routing table from Ingresses, and finds the route of a request. Pure.

A request belongs to the most specific host that has rules: its own name, then a wildcard for one label, then all hosts.
Among the rules of that host the exact path applies, then the longest; between equal ones that of the older Ingress.
Requests without a rule go to a defaultBackend: the Ingress's own for its hosts, else the oldest of the cluster.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator

import msgspec

from minik8s.api.networking_v1 import HTTPIngressPath, Ingress, IngressBackend
from minik8s.node.ingress.ingresses.annotations import IngressOptions, parse
from minik8s.node.ingress.reverse_proxy.backends import Endpoint, IngressBackends
from minik8s.node.ingress.reverse_proxy.paths import PathRule

EVERY_HOST = ""


class IngressRoute(msgspec.Struct, frozen=True):
    """The backend for some paths of a host. Without endpoints requests fail with 503."""

    rule: PathRule
    endpoints: tuple[Endpoint, ...]
    options: IngressOptions


class RoutingTable(msgspec.Struct, frozen=True):
    """The routes and certificates of all hosts for the proxy, and the configuration errors of Ingresses."""

    hosts: dict[str, list[IngressRoute]] = msgspec.field(default_factory=dict)
    default: IngressRoute | None = None
    secrets: dict[str, str] = msgspec.field(default_factory=dict)
    """The Secrets of hosts with TLS, as NAMESPACE/NAME; "" for the default certificate."""
    errors: dict[str, list[str]] = msgspec.field(default_factory=dict)
    """Messages about configuration errors, by Ingress as NAMESPACE/NAME."""

    def find_route(self, host: str, path: str) -> IngressRoute | None:
        """Returns the route for a normalized path; None if there is none."""
        for name in matching_hostnames(host):
            if routes := self.hosts.get(name):
                return next((route for route in routes if route.rule.matches(path)), self.default)
        return self.default

    def tls_secret_for(self, host: str) -> str | None:
        """Returns the Secret of a host, or of the wildcard that matches it; None if it has no TLS."""
        return next((self.secrets[name] for name in matching_hostnames(host) if name in self.secrets), None)

    def has_tls(self, host: str) -> bool:
        """Returns whether requests for a host are redirected to HTTPS.

        TLS for all hosts does not apply to hosts with rules of their own: they may belong to other users.
        """
        *own, every = matching_hostnames(host)
        names = own if any(name in self.hosts for name in own) else [*own, every]
        return any(name in self.secrets for name in names)


def matching_hostnames(host: str) -> Iterator[str]:
    """Yields the host names in Ingresses that match a host, the most specific first."""
    yield host
    yield f"*.{host.partition('.')[2]}"
    yield EVERY_HOST


def build_routing_table(
    ingresses: Iterable[Ingress], backends: IngressBackends, *, certificates: Container[str] = ()
) -> RoutingTable:
    """Returns the table of `ingresses`, the oldest first. `certificates` are the valid ones, as NAMESPACE/NAME."""
    hosts: dict[str, list[IngressRoute]] = defaultdict(list)
    lasts: dict[str, list[IngressRoute]] = defaultdict(list)
    # The key is whether the Ingress has rules. One without rules takes precedence as the cluster's default.
    defaults: dict[bool, IngressRoute] = {}
    secrets: dict[str, str] = {}
    errors: dict[str, list[str]] = {}
    for ingress in ingresses:
        meta, spec = ingress.metadata, ingress.spec
        options, wrong = parse(meta.annotations or {})
        reader = _IngressRuleReader(meta.namespace or "", options, backends, wrong)
        named = list(dict.fromkeys(rule.host or EVERY_HOST for rule in spec.rules or ()))
        for rule in spec.rules or ():
            for path in (rule.http and rule.http.paths) or ():
                hosts[rule.host or EVERY_HOST] += reader.routes_for_path(path)
            if options.app_root:  # The proxy redirects `/`, also if no path of the rule matches it.
                hosts[rule.host or EVERY_HOST].append(IngressRoute(PathRule("/", "Exact"), (), options))
        if spec.defaultBackend:
            route = IngressRoute(PathRule("/"), reader.resolve_endpoints(spec.defaultBackend), options)
            defaults.setdefault(bool(named), route)
            for host in named:
                lasts[host].append(route)
        for entry in spec.tls or ():
            secret = f"{meta.namespace}/{entry.secretName}" if entry.secretName else ""
            if secret and secret not in certificates:
                wrong.append(f'secret "{secret}" does not exist, or has no certificate with its key: using a fake one')
            for host in entry.hosts or named or [EVERY_HOST]:
                secrets.setdefault(host, secret)
        if wrong:
            errors[f"{meta.namespace}/{meta.name}"] = wrong
    for routes in hosts.values():
        routes.sort(key=lambda route: route.rule.precedence())
    for host, routes in lasts.items():
        hosts[host] += routes
    return RoutingTable(dict(hosts), defaults.get(False) or defaults.get(True), secrets, errors)


class _IngressRuleReader(msgspec.Struct, frozen=True):
    """Converts the rules of one Ingress to routes, and collects configuration errors."""

    namespace: str
    options: IngressOptions
    backends: IngressBackends
    errors: list[str]

    def routes_for_path(self, path: HTTPIngressPath) -> list[IngressRoute]:
        """Returns the route of a path; none if the path is invalid."""
        is_regex = self.options.use_regex or bool(self.options.rewrite_target)
        rule = PathRule(path.path or "/", path.pathType, is_regex)
        try:
            rule.check_regex()
        except ValueError as error:
            self.errors.append(f"path {path.path!r}: {error}")
            return []
        return [IngressRoute(rule, self.resolve_endpoints(path.backend), self.options)]

    def resolve_endpoints(self, backend: IngressBackend) -> tuple[Endpoint, ...]:
        """Returns the endpoints of a backend; none if it does not exist."""
        try:
            return self.backends.find_endpoints(self.namespace, backend)
        except LookupError as error:
            self.errors.append(str(error))
            return ()
