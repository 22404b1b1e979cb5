"""Builds the routing table from Ingresses, and finds the route of a request. Pure.

A request belongs to the most specific host that has rules: its own name, then a wildcard for one label, then all hosts.
Among the rules of that host the exact path applies, then the longest; between equal ones that of the older Ingress.
Requests without a rule go to a defaultBackend: the Ingress's own for its hosts, else the oldest of the cluster.
No other Ingress gets a request that ingress-nginx would protect.
"""

from collections import defaultdict
from collections.abc import Collection, Container

import msgspec

from minik8s.api.ingress_annotations import IngressOptions, closes_whole_host, parse
from minik8s.api.networking_v1 import HTTPIngressPath, Ingress, IngressBackend
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.reverse_proxy.backends import BackendEndpoints, IngressBackends
from minik8s.node.ingress.reverse_proxy.paths import PathRule

EVERY_HOST = ""


class IngressRoute(msgspec.Struct, frozen=True):
    """The backend for some paths of a host. Without endpoints requests fail with 503."""

    rule: PathRule
    endpoints: tuple[ServiceEndpoint, ...]
    options: IngressOptions
    backend_name: str = ""
    ingress: str = ""
    """The Ingress with the rule, as NAMESPACE/NAME."""

    @property
    def rewrite_target(self) -> str:
        """The target by which paths are rewritten; "" if they are not. As in ingress-nginx, `/` to `/` is none."""
        target = self.options.rewrite_target
        return target if self.rule.is_regex and target != self.rule.path else ""

    @property
    def changes_requests(self) -> bool:
        """Whether the backend gets another host or path than the client has sent."""
        return bool(self.options.upstream_vhost or self.rewrite_target)


class RoutingTable(msgspec.Struct, frozen=True):
    """The routes and certificates of all hosts for the proxy, and the configuration errors of Ingresses."""

    hosts: dict[str, list[IngressRoute]] = msgspec.field(default_factory=dict)
    default: IngressRoute | None = None
    secrets: dict[str, str] = msgspec.field(default_factory=dict)
    """The Secrets of hosts with TLS, as NAMESPACE/NAME; "" for the default certificate."""
    errors: dict[str, list[str]] = msgspec.field(default_factory=dict)
    """Messages about configuration errors, by Ingress as NAMESPACE/NAME."""
    has_ingresses: bool = False

    def find_route(self, host: str, path: str) -> IngressRoute | None:
        """Returns the route for a normalized path; None if there is none."""
        for route in self.routes_of_host(host):
            if route.rule.matches(path):
                return route
        return self.default

    def routes_of_host(self, host: str) -> list[IngressRoute]:
        """Returns the routes that are tried for a host, in their order."""
        for name in matching_hostnames(host):
            if routes := self.hosts.get(name):
                return routes
        return []

    def tls_secret_for(self, host: str) -> str | None:
        """Returns the Secret of a host, or of the wildcard that matches it; None if it has no TLS."""
        return next((self.secrets[name] for name in matching_hostnames(host) if name in self.secrets), None)

    def has_tls(self, host: str) -> bool:
        """Returns whether requests for a host are redirected to HTTPS.

        TLS for all hosts does not apply to hosts with rules of their own: they may belong to other users.
        """
        if not self.secrets:
            return False
        names = matching_hostnames(host)
        specific_names = names[:-1]  # without EVERY_HOST
        if any(name in self.hosts for name in specific_names):
            names = specific_names
        return any(name in self.secrets for name in names)


def matching_hostnames(host: str) -> tuple[str, ...]:
    """Returns the host names in Ingresses that match a host, the most specific first, as `a.example`, `*.example`."""
    _, _, domain = host.partition(".")
    return host, f"*.{domain}", EVERY_HOST


def build_routing_table(
    ingresses: Collection[Ingress],
    backends: IngressBackends,
    *,
    certificates: Container[str] = (),
    own: Container[ServiceEndpoint] = (),
) -> RoutingTable:
    """Returns the table of `ingresses`, the oldest first. `certificates` are the valid ones, as NAMESPACE/NAME.

    `own` are the addresses at which the controller listens.
    """
    builder = _TableBuilder()
    for ingress in ingresses:
        meta = ingress.metadata
        options, errors = parse(meta.annotations or {})
        reader = _IngressRuleReader(
            key=f"{meta.namespace}/{meta.name}",
            namespace=meta.namespace,
            options=options,
            backends=backends,
            controller_endpoints=own,
            errors=errors,
        )
        builder.add_ingress(ingress, reader, certificates)
    return builder.finish(has_ingresses=bool(ingresses))


def _wider_protected_routes(routes: list[IngressRoute]) -> list[IngressRoute]:
    """Returns routes for the further requests that the protected paths of a host would get in ingress-nginx."""
    host_has_regex = any(route.rule.is_regex for route in routes)
    applying = {(route.rule.path, route.rule.type): route for route in reversed(routes)}  # The oldest has a path.
    wider = []
    for route in applying.values():
        if route.options.is_protected:
            rule = route.rule.as_in_ingress_nginx(host_has_regex=host_has_regex)
            if rule != route.rule:
                wider.append(msgspec.structs.replace(route, rule=rule))
    return wider


class _TableBuilder:
    """Collects the routes and Secrets of Ingresses, beginning with the oldest."""

    def __init__(self) -> None:
        self._routes: dict[str, list[IngressRoute]] = defaultdict(list)
        self._default_routes: dict[str, list[IngressRoute]] = defaultdict(list)  # of each host; they come last
        # An Ingress without rules takes precedence for the default backend of the cluster.
        self._default_without_rules: IngressRoute | None = None
        self._default_with_rules: IngressRoute | None = None
        self._secrets: dict[str, str] = {}
        self._errors: dict[str, list[str]] = {}
        self._closed_hosts: dict[str, str] = {}  # each with the Ingress that closes it

    def add_ingress(self, ingress: Ingress, reader: _IngressRuleReader, certificates: Container[str]) -> None:
        spec = ingress.spec
        for rule in spec.rules or ():
            host = rule.host or EVERY_HOST
            for path in (rule.http and rule.http.paths) or ():
                self._routes[host] += reader.routes_for_path(path)
            if reader.options.app_root:  # The proxy redirects `/`, also if no path of the rule matches it.
                self._routes[host].append(IngressRoute(PathRule("/", "Exact"), (), reader.options, ingress=reader.key))

        hosts = list(dict.fromkeys(rule.host or EVERY_HOST for rule in spec.rules or ()))
        if spec.defaultBackend:
            self._add_default_route(reader.route_to(spec.defaultBackend, PathRule("/")), hosts)
        if closes_whole_host(ingress.metadata.annotations or {}):
            self._closed_hosts |= dict.fromkeys(hosts, reader.key)

        self._add_secrets(ingress, hosts, reader, certificates)
        if reader.errors:
            self._errors[reader.key] = reader.errors

    def _add_secrets(
        self, ingress: Ingress, rule_hosts: list[str], reader: _IngressRuleReader, certificates: Container[str]
    ) -> None:
        """A TLS entry without hosts is for those of the rules, or else for every host. The oldest Ingress wins."""
        for entry in ingress.spec.tls or ():
            secret = f"{reader.namespace}/{entry.secretName}" if entry.secretName else ""
            if secret and secret not in certificates:
                message = f'secret "{secret}" does not exist, or has no certificate with its key: using a fake one'
                reader.errors.append(message)
            for host in entry.hosts or rule_hosts or [EVERY_HOST]:
                self._secrets.setdefault(host, secret)

    def finish(self, *, has_ingresses: bool) -> RoutingTable:
        for routes in self._routes.values():
            routes += _wider_protected_routes(routes)
            routes.sort(key=lambda route: route.rule.precedence())
        for host, routes in self._default_routes.items():
            self._routes[host] += routes
        for host, closing in self._closed_hosts.items():
            self._close_host(host, closing)
        return RoutingTable(
            hosts=dict(self._routes),
            default=self._default_without_rules or self._default_with_rules,
            secrets=self._secrets,
            errors=self._errors,
            has_ingresses=has_ingresses,
        )

    def _close_host(self, host: str, closing: str) -> None:
        message = f"the Ingress {closing} asks for an unsupported protection of {host or 'all hosts'}: requests get 503"
        for key in {route.ingress for route in self._routes[host] if not route.options.is_closed}:
            self._errors.setdefault(key, []).append(message)
        self._routes[host] = [IngressRoute(PathRule("/"), (), IngressOptions(is_closed=True), ingress=closing)]

    def _add_default_route(self, route: IngressRoute, hosts: list[str]) -> None:
        if hosts:
            self._default_with_rules = self._default_with_rules or route
        else:
            self._default_without_rules = self._default_without_rules or route
        for host in hosts:
            self._default_routes[host].append(route)


class _IngressRuleReader(msgspec.Struct, frozen=True):
    """Converts the rules of one Ingress to routes, and collects configuration errors."""

    key: str
    namespace: str
    options: IngressOptions
    backends: IngressBackends
    controller_endpoints: Container[ServiceEndpoint]
    errors: list[str]

    def routes_for_path(self, path: HTTPIngressPath) -> list[IngressRoute]:
        """Returns the route of a path. An invalid one has none, or a closed one if the Ingress is protected."""
        is_regex = self.options.use_regex or bool(self.options.rewrite_target)
        rule = PathRule(path.path or "/", path.pathType, is_regex)
        try:
            rule.check_regex()
        except ValueError as error:
            if not self.options.is_protected:
                self.errors.append(f"path {path.path!r}: {error}")
                return []
            # Another Ingress would serve its requests without the protection.
            widened = rule.widened()
            self.errors.append(f"path {path.path!r}: {error}, so paths that begin with {widened.path} get 503")
            return [IngressRoute(widened, (), IngressOptions(is_closed=True), ingress=self.key)]
        return [self.route_to(path.backend, rule)]

    def route_to(self, backend: IngressBackend, rule: PathRule) -> IngressRoute:
        """Returns the route to a backend; without endpoints if it does not exist."""
        try:
            endpoints = self.backends.resolve(self.namespace, backend)
        except LookupError as error:
            self.errors.append(str(error))
            endpoints = BackendEndpoints()
        route = IngressRoute(rule, endpoints.selected, self.options, backend_name=endpoints.name, ingress=self.key)
        if route.changes_requests:
            return route

        # An unchanged request would come back to this route, until the controller has no files left.
        own_endpoints = [endpoint for endpoint in route.endpoints if endpoint in self.controller_endpoints]
        if not own_endpoints:
            return route
        self.errors.append(f"the endpoint {own_endpoints[0]} is the ingress controller itself, and is skipped")
        others = tuple(endpoint for endpoint in route.endpoints if endpoint not in own_endpoints)
        return msgspec.structs.replace(route, endpoints=others)
