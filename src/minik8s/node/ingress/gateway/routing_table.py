"""The routes of all Gateways for the proxy: finds the rule of a request. Pure.

A port belongs to the listener with the most specific hostname for a request. Among the routes of that listener, those
with the most specific hostname apply, and among their rules the best match.
"""

import msgspec

from minik8s.node.ingress.gateway.hostnames import matching_hostnames
from minik8s.node.ingress.gateway.http_routes import RouteTableEntry
from minik8s.node.ingress.gateway.matching import RequestMatchInput
from minik8s.node.ingress.reverse_proxy.upstream import BackendTarget


class ListenerRoutes(msgspec.Struct):
    """The entries of a listener's routes, by hostname, sorted by precedence."""

    mode: str = "HTTP"
    """What happens with connections: `HTTP`; `TCP`, `UDP`, `Passthrough` or `Terminate` if they are relayed."""
    certificate: str = ""
    """The Secret with the listener's certificate, as NAMESPACE/NAME."""
    hosts: dict[str, list[RouteTableEntry]] = msgspec.field(default_factory=dict)

    def find_route_for_request(self, host: str, request: RequestMatchInput) -> RouteTableEntry | None:
        """Returns the entry that applies to a request; None if there is none."""
        for name in matching_hostnames(host):
            if entries := self.hosts.get(name):
                return next((entry for entry in entries if entry.match.accepts(request)), None)
        return None

    def find_route_for_connection(self, host: str) -> RouteTableEntry | None:
        """Returns the entry for a connection that is relayed; None if there is none."""
        return next((self.hosts[name][0] for name in matching_hostnames(host) if self.hosts.get(name)), None)


class PortRoutes(msgspec.Struct):
    """The listeners of a port by their hostname. With TLS, each has a certificate."""

    has_tls: bool = False
    client_authorities: str = ""
    """The CA certificates (PEM) for the certificates of HTTPS clients; "" if they need none."""
    client_certificate: bytes = b""
    """The certificate that backends with TLS get, with its key (PEM); b"" for none."""
    listeners: dict[str, ListenerRoutes] = msgspec.field(default_factory=dict)

    @property
    def server_kind(self) -> str:
        """What serves the port: `http`, `https`, `streams` if a listener relays connections, or `datagrams`."""
        if any(listener.mode == "UDP" for listener in self.listeners.values()):
            return "datagrams"
        if any(listener.mode != "HTTP" for listener in self.listeners.values()):
            return "streams"
        return "https" if self.has_tls else "http"

    def with_client_certificate(self, target: BackendTarget) -> BackendTarget:
        """Returns a target that gets the Gateway's certificate, if the connection uses TLS by a BackendTLSPolicy."""
        if not self.client_certificate or target.identity is None:
            return target
        identity = msgspec.structs.replace(target.identity, client_certificate=self.client_certificate)
        return msgspec.structs.replace(target, identity=identity)

    def listener_for_host(self, host: str) -> ListenerRoutes | None:
        """Returns the listener for a host; None if there is none."""
        return next((self.listeners[name] for name in matching_hostnames(host) if name in self.listeners), None)


Address = tuple[str, int] | tuple[str, int, str]
"""An IP address with a port, and `UDP` if it is a port for datagrams."""
GatewayTable = dict[Address, PortRoutes]
"""The routes by the address and port of a Gateway."""
