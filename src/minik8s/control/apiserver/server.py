"""The API server process: serves the API of `core` over REST and gRPC, and shuts down gracefully.

`cli/apiserver` creates it.
"""

import asyncio
import contextlib
import random
import ssl
from asyncio import sleep
from collections.abc import AsyncIterator, Mapping
from functools import partial
from pathlib import Path

import msgspec
from aiohttp import web
from prometheus_client import CollectorRegistry

from minik8s.api.errors import StatusError
from minik8s.api.fault_injection.fault_files import ActiveFaultsDirectory
from minik8s.api.request import Request
from minik8s.control.apiserver import resources
from minik8s.control.apiserver.admission.dynamic.metrics import WebhookMetrics
from minik8s.control.apiserver.audit.log import AuditConfig, AuditLog
from minik8s.control.apiserver.authn import openid_discovery
from minik8s.control.apiserver.core import ApiServerCore, CoreConfig, removed_resources_for_release
from minik8s.control.apiserver.encryption.keyring import Keyring
from minik8s.control.apiserver.encryption.store import EncryptedStore, keyrings_by_prefix
from minik8s.control.apiserver.fairness.flow_schema_controller import FlowSchemaController
from minik8s.control.apiserver.fairness.metrics import FairnessMetrics
from minik8s.control.apiserver.fairness.priority_and_fairness import FairQueueing
from minik8s.control.apiserver.faults.monitor import FaultMonitor
from minik8s.control.apiserver.grpc import GrpcServer
from minik8s.control.apiserver.grpc_health import GrpcHealthService
from minik8s.control.apiserver.handler import KubernetesApi
from minik8s.control.apiserver.metrics import CallbackGauge, Metrics
from minik8s.control.apiserver.reads.store_lag import StoreLagMonitor
from minik8s.control.apiserver.reads.store_probe import StoreProbe
from minik8s.control.apiserver.request.users import SERVER
from minik8s.control.apiserver.request_lifecycle import RequestLifecycle, RequestLimitsConfig
from minik8s.control.apiserver.rest import http
from minik8s.control.apiserver.rest.deferred_parsing import DeferredParsingProtocol
from minik8s.control.apiserver.rest.discovery_documents import VERSION, DiscoveryDocuments, version_info
from minik8s.control.apiserver.rest.header_limits import HeaderLimitingProtocol
from minik8s.control.apiserver.rest.proxy_backends import ProxyBackends
from minik8s.control.apiserver.rest.zpages import ServerProcessInfo
from minik8s.control.apiserver.storage.metered_store import MeteredStore
from minik8s.control.apiserver.storage.store import EtcdStore, Store
from minik8s.control.apiserver.streams.kubelet_lookup import KubeletTls
from minik8s.control.apiserver.streams.kubelet_stream_proxy import KubeletStreamProxy
from minik8s.kit.crypto import tls
from minik8s.kit.crypto.identity import Identity
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.process import descriptor_reserve, health
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.listener import close_servers
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock

log = get_logger(__name__)

_READ_AHEAD_BYTES = 64 * 1024  # of the body of a request that waits
_LISTED_PATHS = ("/flagz", "/healthz", "/livez", "/metrics", "/readyz", "/statusz", "/version")
_CLEANUP_TIMEOUT_S = 1.0  # for connections that are still open after the shutdown periods
_STREAMS_TIMEOUT_S = 1.0  # for watches to send their buffered events


class ApiServerConfig(msgspec.Struct, frozen=True):
    """The configuration of an API server process: addresses, certificates, limits, audit and encryption.

    Port 0 chooses a free port.
    """

    identity: Identity  # serving certificate; its authority signs the clients' certificates
    bind_address: str = "127.0.0.1"
    secure_port: int = 6443
    grpc_port: int = 6444
    proxy_ca_file: Path | None = None  # CA of front proxies, trusted in addition to the client CA
    kubelet_identity: Identity | None = None  # client certificate for kubelets; None: no logs, exec or proxying
    front_proxy_identity: Identity | None = None  # client certificate for aggregated API servers
    core: CoreConfig = msgspec.field(default_factory=CoreConfig)
    calls: RequestLimitsConfig = msgspec.field(default_factory=RequestLimitsConfig)
    audit: AuditConfig | None = None  # None: no audit log
    keyrings: Mapping[str, Keyring] = msgspec.field(default_factory=dict)  # by resource: encryption at rest
    flags: Mapping[str, str] = msgspec.field(default_factory=dict)  # command-line flags, for /flagz
    faults_dir: Path | None = None  # files that inject faults for tests; None: disabled
    shutdown_delay_s: float = 0.0  # between reporting "not ready" and closing the listener
    proxies_to_pods: bool = True  # otherwise pods/proxy and services/proxy are refused


class ApiServer:
    """An API server process, which serves REST and gRPC, and keeps its objects in `store`.

    `secure_port` and `grpc_port` are the actual ports once `listening` is set.
    """

    name = "apiserver"

    def __init__(self, config: ApiServerConfig, store: Store, *, clock: Clock, rng: random.Random) -> None:
        self.registry = CollectorRegistry()
        self._metrics = Metrics(self.registry, self._serves_resource)
        self._etcd = store if isinstance(store, EtcdStore) else None
        store = MeteredStore(store, self._metrics, clock=clock)
        if config.keyrings:
            store = _encrypted(store, config)

        self.core = ApiServerCore(config.core, store, clock=clock, rng=rng)
        self.core.hook_observers.append(WebhookMetrics(self.registry).record_call)
        self.core.aggregator.identity = config.front_proxy_identity
        self.core.companions.append(self.core.keep_builtin_objects)

        self.listening = asyncio.Event()
        self.grpc: GrpcServer  # once `listening` is set
        self.secure_port = config.secure_port
        self.grpc_port = config.grpc_port
        self._config = config
        self._faults = FaultMonitor(ActiveFaultsDirectory(config.faults_dir)) if config.faults_dir else None
        self._store = store
        self._store_probe = StoreProbe(self.core.registry.current_revision)
        self._lag = StoreLagMonitor(self.core.registry.current_revision, self.core.cache, self.api.reader.may_watch)
        self._clock = clock
        self._rng = rng
        self._audit = AuditLog(config.audit, self.registry, clock=clock, rng=rng) if config.audit else None
        has_fairness = config.calls.has_fairness and config.calls.in_flight.total_limit
        fairness = self._make_fair_queueing() if has_fairness else None
        self._lifecycle = RequestLifecycle(
            config.calls, self._metrics, clock=clock, audit=self._audit, fairness=fairness
        )
        self._kubelets = KubeletTls(config.kubelet_identity)
        self._proxies = ProxyBackends(
            self._kubelets,
            allows_loopback=config.core.admission.allow_loopback_endpoints,
            rng=rng,
            allows_pods=config.proxies_to_pods,
        )
        self._started_s = clock.now_s()
        self._is_stopping = False
        self._listener: asyncio.Server | None = None
        self._register_gauges()

    def _register_gauges(self) -> None:
        in_flight = self._lifecycle.in_flight
        requests = CallbackGauge(
            "apiserver_current_inflight_requests", "Requests in flight.", "request_kind", lambda: in_flight.counts
        )
        objects = CallbackGauge(
            "apiserver_storage_objects", "Stored objects.", "resource", self.core.cache.object_counts
        )
        self.registry.register(requests)
        self.registry.register(objects)

    @property
    def api(self) -> KubernetesApi:
        """The API without a network."""
        return self.core.api

    def checks(self) -> Mapping[str, health.Check]:
        """The checks of /readyz."""
        return {
            "log": lambda: None,  # The thread that responds also writes the log, so it is not blocked.
            "etcd": self._store_failure,
            "etcd-readiness": self._store_failure,
            "informer-sync": lambda: None if self.core.cache.filled.is_set() else self.core.not_ready_reason(),
            "autoregister-completion": self.core.not_ready_reason,
            "shutdown": lambda: "process is shutting down" if self._is_stopping else None,
        }

    def _store_failure(self) -> str | None:
        return self.core.not_ready_reason() or self._store_probe.failure or self._lag.stale_reason()

    async def _probe_store(self) -> None:
        if not self.core.not_ready_reason() and not self._is_stopping:
            await self._store_probe.probe()

    def _is_without_store(self) -> bool:
        return self._etcd is not None and (self._etcd.is_unreachable or self._lag.stale_reason() is not None)

    async def _run_core(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            if self._etcd:  # A store in this process cannot be cut off.
                tasks.create_task(self._lag.run())
            await self.core.run()

    async def run(self) -> None:
        """Serves until cancelled, then shuts down gracefully. Raises StartError if it cannot listen."""
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(self._store.close)
            stack.push_async_callback(self._proxies.close)
            if self._audit:
                await stack.enter_async_context(self._audit.run_background_writer())

            self.secure_port = await stack.enter_async_context(self._serving_http())
            context = _make_tls_context(self._config, self._config.proxy_ca_file)
            self.grpc = GrpcServer(
                self.api,
                self.core.authenticator,
                self._lifecycle,
                context,
                rng=self._rng,
                health=GrpcHealthService(self._lag),
                faults=self._faults,
            )
            serving = self.grpc.serving(self._config.bind_address, self._config.grpc_port)
            self.grpc_port = await stack.enter_async_context(serving)
            self._publish_chosen_ports()
            self.listening.set()
            log.info("serving", address=self._config.bind_address, https=self.secure_port, grpc=self.grpc_port)

            await self._run_core_until_drained()

    def _publish_chosen_ports(self) -> None:
        """Replaces port 0 in the configuration of the core by the port that the kernel has chosen."""
        config = self.core.config
        if 0 in (config.secure_port, config.grpc_port):
            self.core.config = msgspec.structs.replace(
                config, secure_port=config.secure_port or self.secure_port, grpc_port=config.grpc_port or self.grpc_port
            )

    async def _run_core_until_drained(self) -> None:
        """Runs the core. After a cancellation, it keeps running while the open requests finish."""
        core_task = asyncio.ensure_future(self._run_core())
        try:
            await asyncio.shield(core_task)
        except asyncio.CancelledError:
            if not core_task.done():
                await self._drain(self.grpc)
            raise
        finally:
            core_task.cancel()
            await asyncio.wait([core_task])

    def _make_fair_queueing(self) -> FairQueueing:
        """Creates API Priority and Fairness, and its controller."""
        calls = self._config.calls
        core = self.core
        seats = calls.in_flight.total_limit
        fair_queueing = FairQueueing(
            core.cache,
            core.served,
            seats=seats,
            timeout_s=calls.request_timeout_s,
            overload_s=calls.overload_s,
            exempt=calls.exempt,
            clock=self._clock,
        )
        self.registry.register(FairnessMetrics(fair_queueing.dispatcher))
        core.has_fairness = True
        controller = FlowSchemaController(core.api.as_user(SERVER), fair_queueing.changed, self._clock)
        core.companions.append(controller.run)
        return fair_queueing

    def _openid_discovery_documents(self) -> Mapping[str, tuple[bytes, str]]:
        address = f"https://{self._config.bind_address}:{self.secure_port}"
        return openid_discovery.build_discovery_documents(self._config.core.authentication.accounts, address)

    async def _drain(self, grpc_server: GrpcServer) -> None:
        """Shuts down in upstream's order: not ready, no new connections, then the end of watches and open requests.

        Watches send their buffered events and end without error: clients resume at another API server. A second
        cancellation stops this at once.
        """
        self._is_stopping = True
        log.info(
            "shutting down", in_flight=self._lifecycle.in_flight.total_in_flight, watches=self._lifecycle.long_running
        )
        await sleep(self._config.shutdown_delay_s)
        self._lifecycle.is_draining = True
        if self._listener:
            await close_servers(self._listener)
        stopping = asyncio.ensure_future(grpc_server.drain(self._config.calls.request_timeout_s))
        self.core.cache.end_watches()
        try:
            await self._lifecycle.wait_until(
                lambda: not self._lifecycle.active_request_count, self._config.calls.request_timeout_s
            )
            # Streams first get time to end by themselves. Then they are told to end, and get time for that.
            await self._lifecycle.wait_until(lambda: not self._lifecycle.long_running, _STREAMS_TIMEOUT_S)
            self._lifecycle.ending.set()
            await self._lifecycle.wait_until(lambda: not self._lifecycle.long_running, _STREAMS_TIMEOUT_S)
        finally:
            stopping.cancel()
        log.info("drained", in_flight=self._lifecycle.in_flight.total_in_flight, open=self._lifecycle.long_running)

    def _process_info_for_zpages(self) -> ServerProcessInfo:
        git_version = version_info(self._config.core.kubernetes_release)["gitVersion"]
        version, _, _ = git_version.removeprefix("v").partition("+")  # v1.36.0+build gives 1.36.0
        return ServerProcessInfo(self._started_s, version, VERSION["goVersion"], _LISTED_PATHS, self._config.flags)

    def _serves_resource(self, request: Request) -> bool:
        """Whether the resource and subresource of a request exist."""
        try:
            resource = self.api.find_resource(request.group, request.version, request.resource)
        except StatusError:
            return False
        return request.subresource in ("", *resource.subresources)

    def _rest_dependencies(self) -> http.RestDependencies:
        return http.RestDependencies(
            api=self.api,
            authenticator=self.core.authenticator,
            documents=DiscoveryDocuments(
                self.core.served,
                self._openid_discovery_documents(),
                self.core.remotes,
                self._config.core.kubernetes_release,
            ),
            aggregator=self.core.aggregator,
            kubelets=self._kubelets,
            gateway=KubeletStreamProxy(self.api, self._kubelets),
            proxies=self._proxies,
            calls=self._lifecycle,
            metrics=self._metrics,
            checks=self.checks(),
            probes={"etcd": self._probe_store},
            is_store_unreachable=self._is_without_store,
            registry=self.registry,
            facts=self._process_info_for_zpages(),
            faults=self._faults,
        )

    @contextlib.asynccontextmanager
    async def _serving_http(self) -> AsyncIterator[int]:
        """Serves REST within the block, and yields the port."""
        app = http.make_application(self._rest_dependencies(), clock=self._clock, rng=self._rng)
        # A client that disconnects cancels its handler: this also ends watches that have no events to send.
        runner = web.AppRunner(app, handler_cancellation=True, shutdown_timeout=_CLEANUP_TIMEOUT_S)
        await runner.setup()
        assert runner.server
        make_http_protocol = partial(
            HeaderLimitingProtocol,
            runner.server,
            self._lifecycle.memory,
            access_log=None,
            read_bufsize=_READ_AHEAD_BYTES,
            auto_decompress=False,  # as upstream. A proxied body must also stay as its Content-Encoding says.
        )
        fair_queueing = self._lifecycle.fairness

        def make_protocol() -> asyncio.BaseProtocol:
            if fair_queueing:
                return DeferredParsingProtocol(make_http_protocol(), fair_queueing, self._metrics)
            return make_http_protocol()

        address = self._config.bind_address
        port = self._config.secure_port
        context = _make_tls_context(self._config, self._config.proxy_ca_file)
        reserve = descriptor_reserve.DescriptorReserve(descriptor_reserve.FROM_CLIENTS)
        try:
            self._listener = await reserve.create_server(make_protocol, address, port, context=context, backlog=BACKLOG)
            _, bound_port, *_ = self._listener.sockets[0].getsockname()
            yield bound_port
        except OSError as error:
            raise StartError(f"cannot listen on {address}:{port}: {error.strerror or error}") from error
        finally:
            if self._listener is not None:
                await close_servers(self._listener)
            await runner.cleanup()


def _encrypted(store: Store, config: ApiServerConfig) -> EncryptedStore:
    """Wraps a store in the encryption at rest. It also covers the stored kinds that only an older release serves."""
    removed_resources = removed_resources_for_release(config.core.kubernetes_release)
    removed = [resource for resource in removed_resources if resource.is_stored and not resource.conversion]
    return EncryptedStore(store, keyrings_by_prefix(config.keyrings, resources.STORED, removed))


def _make_tls_context(config: ApiServerConfig, proxy_ca_file: Path | None = None) -> ssl.SSLContext:
    identity = config.identity

    def build() -> ssl.SSLContext:
        context = tls.server_context(identity)
        if proxy_ca_file:
            context.load_verify_locations(proxy_ca_file)
        elif config.core.authentication.client_authorities == ():  # Client certificates are disabled.
            context.verify_mode = ssl.CERT_NONE
        return context

    try:
        return tls.renewed_server_context(identity, build)
    except (OSError, ssl.SSLError) as error:
        files = f"{identity.cert_file}, {identity.key_file}, {identity.ca_file}"
        raise StartError(f"cannot use the certificates {files}: {error}") from error
