"""Chooses the endpoint of a new connection: round robin, or by session affinity. No IO.

An endpoint that refused a connection is tried last for a moment. So a program that has just crashed costs one failed
attempt, not one in every n.
"""

from collections.abc import Iterator
from ipaddress import ip_address

from minik8s.kit.data.bounded_cache import BoundedCache
from minik8s.kit.time.clock import Clock
from minik8s.node.proxy.endpoints import ServiceEndpoint
from minik8s.node.proxy.rules import FrontendRule

CLIENTS_MAX = 10_000  # clients per frontend for session affinity; the one longest unseen is forgotten
SHUN_S = 1.0


class EndpointBalancer:
    """Chooses endpoints for the connections to one Service address."""

    def __init__(self, rule: FrontendRule, *, clock: Clock, start: int = 0) -> None:
        self.rule = rule
        self._clock = clock
        self._turn = start
        self._clients: BoundedCache[str, tuple[ServiceEndpoint, float]] = BoundedCache(CLIENTS_MAX)
        self._shunned: dict[ServiceEndpoint, float] = {}

    def update(self, rule: FrontendRule) -> None:
        """Sets a new rule. Data about endpoints that remain is kept."""
        self.rule = rule
        self._shunned = {endpoint: until for endpoint, until in self._shunned.items() if endpoint in rule.endpoints}

    def candidate_endpoints(self, client_ip: str) -> Iterator[ServiceEndpoint]:
        """Yields the endpoints to try, the best first; none for clients that may not connect."""
        if self.rule.sources and not any(ip_address(client_ip) in network for network in self.rule.sources):
            return
        endpoints, now_s = self.rule.endpoints, self._clock.monotonic_s()
        if not endpoints:
            return
        self._turn = (self._turn + 1) % len(endpoints)
        ordered = [*endpoints[self._turn :], *endpoints[: self._turn]]
        if self.rule.affinity_s and (kept := self._clients.get(client_ip)):
            endpoint, seen_s = kept
            if endpoint in ordered and now_s - seen_s < self.rule.affinity_s:
                ordered.remove(endpoint)
                ordered.insert(0, endpoint)
        ordered.sort(key=lambda endpoint: self._shunned.get(endpoint, 0.0) > now_s)
        yield from ordered

    def record_success(self, client_ip: str, endpoint: ServiceEndpoint) -> None:
        """Records a successful connection."""
        self._shunned.pop(endpoint, None)
        if self.rule.affinity_s:
            self._clients.put(client_ip, (endpoint, self._clock.monotonic_s()))

    def record_failure(self, endpoint: ServiceEndpoint) -> None:
        """Records a failed connection."""
        self._shunned[endpoint] = self._clock.monotonic_s() + SHUN_S
