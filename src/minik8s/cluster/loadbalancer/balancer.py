"""The TCP load balancer in front of a cluster's API servers (`minik8s loadbalancer`).

It forwards TLS, so client certificates reach the API server, and it needs no key. New connections go to healthy
backends in turn. If a backend refuses a connection, the next one is tried at once, so clients of a killed API server
reconnect without an error. The health of each backend (/readyz) is checked every `probe_interval_s`, so one that is
frozen or has lost its store gets no new connections. Without a CA file, failed backends are only checked by connecting.
If there are no new connections for a while, checks become rare. The next connection then waits for the first backend
that is healthy. The connections of a backend that is frozen or cut off are closed (`stalled_backends`).

With a client certificate, health checks also work for API servers that refuse anonymous requests. If `follows` is set,
the balancer also reads the addresses of API servers on other machines, and uses all of them.
The user's endpoint may be an address that moves between machines: the balancer listens there even before this machine
has the address.
"""

import asyncio
import contextlib
import errno
import socket
import ssl
from asyncio import sleep
from collections.abc import Callable, Collection, Mapping
from functools import partial
from pathlib import Path

import aiohttp
import msgspec
from prometheus_client import CollectorRegistry, Counter, Gauge
from yarl import URL

from minik8s.cluster.loadbalancer.apiservers import (
    SLICES,
    Address,
    addresses_from_slices,
    load_cached_addresses,
    save_cached_addresses,
)
from minik8s.cluster.loadbalancer.connections import BalancedClient, BalancedServer
from minik8s.cluster.loadbalancer.stalled_backends import (
    SILENT_S_MAX,
    Liveness,
    StalledBackendDetector,
    is_apiserver_working,
)
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.crypto.tls import client_context, context_trusting_ca
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.http_client import open_session
from minik8s.kit.process import health
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.listener import ConnectionTasks, close_servers
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

_IP_FREEBIND = 15  # linux/in.h
_PROMPT_S = 0.25  # A backend whose connections were closed must pass a check in this time, or it is still too slow.


class LoadBalancerConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of the load balancer."""

    listen: Address
    backends: tuple[Address, ...]
    advertised: Address | None = None  # another address to listen on, for other machines
    grpc_listen: Address | None = None  # for gRPC clients of the API servers
    # The gRPC address of each API server, by its REST address.
    grpc_backends: Mapping[Address, Address | None] = msgspec.field(default_factory=dict)
    identity: Identity | None = None  # for health checks, and to read the addresses of all API servers
    follows: bool = True  # whether to read these addresses. Without it, or without identity: use only `backends`
    endpoint: Address | None = None  # the user's endpoint for the API servers
    memory: Path | None = None  # caches the addresses for the next start
    follow_interval_s: float = 5.0
    ca_file: Path | None = None  # the CA of the backends; None: /readyz is not checked
    connect_timeout_s: float = 2.0
    probe_interval_s: float = 0.5
    probe_timeout_s: float = 1.5  # a backend that takes longer counts as unhealthy
    rest_after_s: float = 1.0  # checks become rare after this time without new connections
    rest_interval_s: float = 10.0  # the interval of rare checks
    first_answer_s: float = 0.3  # how long the next connection waits for a healthy backend
    connections_max: int = 4096  # further connections are refused at once
    buffer_bytes: int = 64 * 1024
    cluster_dir: Path | None = None  # where the supervisor of `backends` records their processes


class ApiServerBackends:
    """The backends of the load balancer: which are unhealthy, and which gets the next connection. Pure."""

    def __init__(self, addresses: tuple[Address, ...], own: Collection[Address] = ()) -> None:
        """`own` are the backends on this machine. They are preferred while any is healthy, as only their certificates
        contain this machine's address.
        """
        self.addresses = addresses
        self._local = frozenset(own)
        self._turn = 0
        self.out: set[Address] = set()  # the unhealthy backends
        self.failed_checks: dict[Address, int] = {}  # how many checks in a row each has failed

    @property
    def are_all_out(self) -> bool:
        """Whether no backend is healthy."""
        return self.out >= set(self.addresses)

    def connection_order(self) -> list[Address]:
        """Return the backends in the order in which to try them for one connection: healthy ones in turn, then the
        others. If none is healthy, for example because the store is slow, those take turns that were healthy last."""
        preferred = [address for address in self.addresses if address not in self.out] or self._last_healthy()
        if local := [address for address in preferred if address in self._local]:
            preferred = local
        fallbacks = sorted(set(self.addresses) - set(preferred), key=lambda address: (address in self.out, address))
        turn = self._turn % len(preferred) if preferred else 0
        self._turn += 1
        return preferred[turn:] + preferred[:turn] + fallbacks

    def _last_healthy(self) -> list[Address]:
        """Return the backends that began to fail last, give or take one check."""
        failures = {address: self.failed_checks.get(address, 0) for address in self.addresses}
        return [address for address, count in failures.items() if count <= min(failures.values()) + 1]


class ApiServerBalancer:
    """The component `loadbalancer`: forwards connections to healthy API servers."""

    name = "loadbalancer"

    def __init__(self, config: LoadBalancerConfig) -> None:
        self._config = config
        self._discovery_identity = config.identity if config.follows else None
        self._grpc_addresses: dict[Address, Address | None] = dict.fromkeys(config.backends)  # by the REST address
        if config.memory:
            self._grpc_addresses |= load_cached_addresses(config.memory)
        self._grpc_addresses |= config.grpc_backends
        self.backends = ApiServerBackends(
            tuple(self._grpc_addresses), own=config.backends if self._discovery_identity else ()
        )
        self._clients: set[BalancedClient] = set()
        self._tasks = ConnectionTasks()  # They connect clients to backends.
        self._session: aiohttp.ClientSession  # for health checks, while it runs
        self._abandoned: set[Address] = set()  # backends whose connections were closed, until they respond promptly
        self._stalls = StalledBackendDetector(
            ask=self._ask_for_liveness,
            is_working=self._is_backend_working,
            is_another_ready=self._is_another_backend_ready,
            abandon=self._abandon_backend,
        )
        self._idle_from_s = 0.0
        self._woken = asyncio.Event()
        self._first_healthy: asyncio.Future[Address] | None = None
        """The first healthy backend after a time without connections. New connections wait for it until all are
        checked."""

        self.registry = CollectorRegistry()
        prefix = "minik8s_loadbalancer"
        registry = self.registry
        self._accepted = Counter(f"{prefix}_connections", "Connections by backend", ["backend"], registry=registry)
        self._refused = Counter(f"{prefix}_refused", "Connections no backend took", registry=registry)
        self._open = Gauge(f"{prefix}_open_connections", "Open connections", registry=registry)
        self._open.set_function(lambda: len(self._clients))

    def checks(self) -> Mapping[str, health.Check]:
        """The check for /readyz: healthy while any backend is."""
        all_out = "no backend is healthy"
        return {"backends": lambda: all_out if self.backends.are_all_out else None}

    async def run(self) -> None:
        """Accept and forward connections until cancelled. Raises StartError."""
        async with self._tasks, contextlib.AsyncExitStack() as stack:
            stack.callback(self._close_clients)
            for address in (self._config.listen, self._config.advertised):
                if address:
                    await self._listen(stack, address, lambda backend: backend)
            for address in await self._virtual_addresses():
                with contextlib.suppress(StartError):  # Another load balancer of the user listens there.
                    await self._listen(stack, address, lambda backend: backend, may_come_later=True)
            if self._config.grpc_listen:
                await self._listen(stack, self._config.grpc_listen, self._grpc_addresses.get)
            async with self._open_http_session() as self._session, asyncio.TaskGroup() as group:
                group.create_task(self._run_health_checks(self._session))
                if self._config.ca_file:
                    group.create_task(self._stalls.run())
                if self._discovery_identity:
                    group.create_task(self._track_apiserver_addresses(self._discovery_identity))

    async def _virtual_addresses(self) -> list[Address]:
        """Return the addresses of the user's endpoint that may move to this machine."""
        endpoint = self._config.endpoint
        advertised = self._config.advertised
        if endpoint is None or advertised is None:
            return []
        advertised_host, port = advertised
        _, endpoint_port = endpoint
        if endpoint_port != port:
            return []
        try:
            infos = await asyncio.get_running_loop().getaddrinfo(
                *endpoint, family=socket.AF_INET, type=socket.SOCK_STREAM
            )
        except OSError as error:
            log.warning("endpoint not found", endpoint=_format_address(endpoint), error=str(error))
            return []
        hosts = {str(socket_address[0]) for *_, socket_address in infos}
        return [(host, port) for host in hosts - {advertised_host}]

    async def _listen(
        self,
        stack: contextlib.AsyncExitStack,
        address: Address,
        target_of: Callable[[Address], Address | None],
        *,
        may_come_later: bool = False,
    ) -> None:
        """Accept connections at `address` until `stack` ends. Raises StartError.

        `target_of` returns the address of a backend to which these connections go: its REST or its gRPC address.
        """
        host, port = address
        loop = asyncio.get_running_loop()
        on_open = partial(self._accept_client, target_of)
        new_client = partial(BalancedClient, self._stalls, on_open=on_open, on_close=self._clients.discard)
        try:
            if may_come_later:
                server = await loop.create_server(new_client, sock=_freebind_socket(address), backlog=BACKLOG)
            else:
                server = await loop.create_server(new_client, host, port, backlog=BACKLOG)
        except OSError as error:
            reason = "another program listens there" if error.errno == errno.EADDRINUSE else error.strerror
            raise StartError(f"cannot listen on {host}:{port}: {reason}") from error
        stack.push_async_callback(close_servers, server)
        log.info("listening", address=_format_address(address), backends=len(self.backends.addresses))

    async def _track_apiserver_addresses(self, identity: Identity) -> None:
        """Update the addresses of the API servers of all machines. Any API server can provide them."""
        timeout = aiohttp.ClientTimeout(total=self._config.probe_timeout_s)
        while True:
            sources = self.backends.connection_order()
            if self._config.endpoint:
                sources.append(self._config.endpoint)
            for address in sources:
                # Create a new context each time, as certificates are renewed.
                connector = aiohttp.TCPConnector(ssl=client_context(identity))
                with contextlib.suppress(OSError, aiohttp.ClientError, ValueError, LookupError):
                    async with (
                        open_session(connector, timeout=timeout, raise_for_status=True) as session,
                        session.get(URL(f"https://{_format_address(address)}{SLICES}", encoded=True)) as response,
                    ):
                        self._update_backends(addresses_from_slices((await response.json())["items"]))
                        break
            await sleep(self._config.follow_interval_s)

    def _update_backends(self, registered: Mapping[Address, Address | None]) -> None:
        # Use the configured addresses of this machine's own API servers: they may not be registered yet.
        addresses = dict(registered) | {address: self._grpc_addresses[address] for address in self._config.backends}
        if addresses == self._grpc_addresses:
            return
        log.info("API servers changed", backends=",".join(map(_format_address, addresses)))
        # In place, as the gRPC listener holds this dictionary's `get`.
        self._grpc_addresses.clear()
        self._grpc_addresses.update(addresses)
        self.backends.addresses = tuple(addresses)
        self.backends.out &= addresses.keys()
        for removed in self.backends.failed_checks.keys() - addresses.keys():
            del self.backends.failed_checks[removed]
        if self._config.memory:
            try:
                save_cached_addresses(addresses, self._config.memory)
            except OSError as error:
                log.warning("cannot save the addresses of the API servers", error=str(error))

    async def _run_health_checks(self, session: aiohttp.ClientSession) -> None:
        """Check the health of every backend periodically. A check that hangs does not delay those of the others."""
        self._postpone_idle_mode()
        unanswered: set[Address] = set()

        async def check(address: Address) -> None:
            await self._check_backend_health(session, address)
            unanswered.remove(address)
            if not unanswered and self._first_healthy and self._first_healthy.done():
                self._first_healthy = None

        async with asyncio.TaskGroup() as group:
            while True:
                await self._sleep_unless_woken(self._config.probe_interval_s)
                # If all backends are out, the balancer's own /readyz fails, and must recover soon.
                if self._is_idle() and not unanswered and not self.backends.are_all_out:
                    await self._sleep_unless_woken(self._config.rest_interval_s)
                self._woken.clear()
                for address in self.backends.addresses:
                    if address not in unanswered:
                        unanswered.add(address)
                        group.create_task(check(address))

    async def _sleep_unless_woken(self, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._woken.wait()

    def _is_idle(self) -> bool:
        """Whether checks are rare now. Never if there are API servers on other machines, which can disappear without
        notice."""
        may_idle = self._config.ca_file is not None and self._discovery_identity is None
        return may_idle and asyncio.get_running_loop().time() >= self._idle_from_s

    def _postpone_idle_mode(self) -> None:
        self._idle_from_s = asyncio.get_running_loop().time() + self._config.rest_after_s

    async def _backends_to_try(self) -> list[Address]:
        """Return the backends to try for a new connection, in this order."""
        if self._is_idle():
            self._first_healthy = self._first_healthy or asyncio.get_running_loop().create_future()
            self._woken.set()
        self._postpone_idle_mode()
        first_healthy = self._first_healthy
        if first_healthy is None:
            return self.backends.connection_order()
        await asyncio.wait([first_healthy], timeout=self._config.first_answer_s)
        if not first_healthy.done():
            self._first_healthy = None
            return self.backends.connection_order()
        # Move the backend that has just passed its check to the front.
        return sorted(self.backends.connection_order(), key=lambda address: address != first_healthy.result())

    def _open_http_session(self) -> aiohttp.ClientSession:
        timeout = aiohttp.ClientTimeout(total=self._config.probe_timeout_s)
        if self._config.ca_file is None:
            return open_session(timeout=timeout)
        try:
            identity = self._config.identity
            ca_file = self._config.ca_file
            context = client_context(identity) if identity else context_trusting_ca(cafile=str(ca_file))
        except (OSError, ssl.SSLError) as error:
            raise StartError(f"cannot use the certificates for health checks: {error}") from error
        return open_session(aiohttp.TCPConnector(ssl=context), timeout=timeout)

    async def _check_backend_health(self, session: aiohttp.ClientSession, address: Address) -> None:
        if self._config.ca_file is None:
            if address in self.backends.out and (server := await self._connect_to_backend(address, address)):
                server.close()
                self._mark_healthy(address)
            return
        started_s = asyncio.get_running_loop().time()
        if problem := await self._readiness_problem(address):
            self._mark_unhealthy(address, problem)
            if any(client.backend == address for client in self._clients):
                # Clients with a watch send nothing, but wait all the same. The address stands for all of them.
                self._stalls.begin_wait(client=address, backend=address)
            return
        is_prompt = asyncio.get_running_loop().time() - started_s < _PROMPT_S
        if address not in self._abandoned or is_prompt or self.backends.are_all_out:
            self._abandoned.discard(address)
            self._mark_healthy(address)

    async def _readiness_problem(self, address: Address) -> str:
        """Return why /readyz of a backend fails; "" if it is ready."""
        try:
            async with self._session.get(f"https://{_format_address(address)}/readyz") as response:
                return "" if response.status == 200 else f"/readyz returns {response.status}"
        except (OSError, aiohttp.ClientError) as error:  # a TimeoutError is an OSError
            return str(error) or "no response from /readyz"

    async def _ask_for_liveness(self, address: Address) -> Liveness:
        timeout = aiohttp.ClientTimeout(total=2 * SILENT_S_MAX)
        with contextlib.suppress(OSError, aiohttp.ClientError):
            async with self._session.get(f"https://{_format_address(address)}/livez", timeout=timeout) as response:
                return Liveness.WITHOUT_STORE if health.STORE_UNREACHABLE_HEADER in response.headers else Liveness.ALIVE
        return Liveness.NONE

    def _is_backend_working(self, address: Address) -> bool | None:
        """Whether the process of a backend is working; None if that is unknown, as on another machine."""
        directory = self._config.cluster_dir
        if not directory or address not in self._config.backends:
            return None
        _, port = address
        return is_apiserver_working(directory, port)

    async def _is_another_backend_ready(self, address: Address) -> bool:
        # Not `connection_order`, which would change whose turn it is.
        others = [backend for backend in self.backends.addresses if backend != address]
        for other in sorted(others, key=lambda backend: backend in self.backends.out):
            if not await self._readiness_problem(other):
                self._mark_healthy(other)
                return True
        return False

    def _abandon_backend(self, address: Address, reason: str) -> None:
        """Close the connections of a backend, so that their clients connect to another one."""
        self._mark_unhealthy(address, reason)
        self._abandoned.add(address)
        if clients := [client for client in self._clients if client.backend == address]:
            log.warning("closing the connections of a backend", backend=_format_address(address), why=reason)
        for client in clients:
            client.close()

    def _mark_unhealthy(self, address: Address, reason: str) -> None:
        if address not in self.backends.out:
            log.warning("backend is unhealthy", backend=_format_address(address), error=reason)
        self.backends.out.add(address)
        self.backends.failed_checks[address] = self.backends.failed_checks.get(address, 0) + 1

    def _mark_healthy(self, address: Address) -> None:
        if address in self.backends.out:
            log.info("backend is healthy again", backend=_format_address(address))
        self.backends.out.discard(address)
        self.backends.failed_checks.pop(address, None)
        if self._first_healthy and not self._first_healthy.done():
            self._first_healthy.set_result(address)

    async def _connect_to_backend(self, address: Address, target: Address) -> BalancedServer | None:
        """Connect to a backend. Returns None if that fails, and marks the backend as unhealthy."""
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(self._config.connect_timeout_s):
                _, server = await loop.create_connection(partial(BalancedServer, self._stalls), *target)
        except OSError as error:  # a TimeoutError is one
            self._mark_unhealthy(address, str(error) or "timeout")
            return None
        return server

    def _accept_client(self, target_of: Callable[[Address], Address | None], client: BalancedClient) -> None:
        if len(self._clients) >= self._config.connections_max:
            self._refused.inc()
            client.close()
            return
        self._clients.add(client)
        self._tasks.create_task(self._relay_to_any_backend(target_of, client))

    async def _relay_to_any_backend(
        self, target_of: Callable[[Address], Address | None], client: BalancedClient
    ) -> None:
        """Return as soon as the relay has begun, which needs no task."""
        try:
            for address in await self._backends_to_try():
                target = target_of(address)
                if target and (server := await self._connect_to_backend(address, target)):
                    self._accepted.labels(_format_address(address)).inc()
                    client.relay_to(address, server, buffer_bytes=self._config.buffer_bytes)
                    return
            self._refused.inc()
        finally:
            if client.backend is None:
                client.close()

    def _close_clients(self) -> None:
        for client in list(self._clients):
            client.close()


def _freebind_socket(address: Address) -> socket.socket:
    """Create a socket for an address that this machine may not have yet. Raises OSError."""
    listener = socket.socket()
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.setsockopt(socket.SOL_IP, _IP_FREEBIND, 1)
        listener.bind(address)
    except OSError:
        listener.close()
        raise
    return listener


def _format_address(address: Address) -> str:
    host, port = address
    return f"{host}:{port}"
