"""The programs of the control plane: production code, put together as its commands do, but without TLS and HTTP/1."""

import asyncio
from contextlib import AbstractAsyncContextManager
from functools import partial

from msgspec.structs import replace
from prometheus_client import CollectorRegistry

from minik8s.api.request import Request, Response
from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.authn.authenticator_builder import AuthenticationConfig
from minik8s.control.apiserver.authn.credentials import RequestCredentials
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.apiserver.core import ApiServerCore, CoreConfig
from minik8s.control.apiserver.faults.failures import DropConnection
from minik8s.control.apiserver.grpc import GrpcCaller, GrpcServer, OpenWatch
from minik8s.control.apiserver.grpc_health import GrpcHealthService
from minik8s.control.apiserver.metrics import Metrics
from minik8s.control.apiserver.reads.store_lag import StoreLagMonitor
from minik8s.control.apiserver.reads.watch_cache import WatchCacheConfig
from minik8s.control.apiserver.request.authorization import Attributes
from minik8s.control.apiserver.request.users import User
from minik8s.control.apiserver.request_lifecycle import RequestLifecycle, RequestLimitsConfig
from minik8s.control.controllers import ALL
from minik8s.control.controllers import manager as controllers
from minik8s.control.controllers.shared.builtin_kinds import KINDS
from minik8s.control.controllers.shared.context import Config as ControllersConfig
from minik8s.control.csi.manager import StorageControllers
from minik8s.control.scheduler.scheduler import Config as SchedulerConfig
from minik8s.control.scheduler.scheduler import Scheduler
from minik8s.kit.process.candidate_identity import CandidateIdentity
from tests.control.apiserver.authn import tokens
from tests.helpers.clocks import WallClock
from tests.sim.cluster.api import library
from tests.sim.cluster.api.calls import NUMBER, Call
from tests.sim.cluster.connections import connect
from tests.sim.cluster.driver import DRIVER
from tests.sim.cluster.history import WRITER, Writer
from tests.sim.cluster.hosts import Process, current_process
from tests.sim.cluster.stores import StoreLink

LEASES = {
    "controllers": "kube-controller-manager",
    "operator": "operator",
    "scheduler": "kube-scheduler",
    "storage": f"external-storage-{DRIVER.replace('.', '-')}",
}
_CONTROLLERS_USER = "system:kube-controller-manager"
_CONTROLLERS_OF_ALL_KINDS = ("garbage", "namespace", "resourcequota")


async def run_api_server(process: Process) -> None:
    clock, rng = WallClock(), process.rng
    config = CoreConfig(
        service_cidr="10.96.0.0/29,fd00::/125",  # Addresses collide, and run out.
        admission=AdmissionConfig(disabled=["ServiceAccount"], allow_loopback_endpoints=True),
        authentication=AuthenticationConfig(accounts=tokens.accounts()),
        # One server has the recent changes in memory, and the other one reads them from the store.
        watch_cache=WatchCacheConfig(history_changes=2 if process.name.endswith("0") else 100),
    )
    if process.host.starts > 1:
        config = _with_other_settings(config, process)
    core = process.world.cores[process.name] = ApiServerCore(config, StoreLink(process), clock=clock, rng=rng)
    lag = StoreLagMonitor(core.registry.current_revision, core.cache, core.api.reader.may_watch)
    calls = RequestLifecycle(RequestLimitsConfig(), Metrics(CollectorRegistry(), lambda *place: True), clock=clock)
    server = _AttributingServer(core.api, _TrustingAuthenticator(), calls, None, rng=rng, health=GrpcHealthService(lag))
    async with server.serving(process.name, 6444), asyncio.TaskGroup() as tasks:
        tasks.create_task(lag.run())
        await core.run()


def _with_other_settings(config: CoreConfig, process: Process) -> CoreConfig:
    """A server that is started again may do often what is rare otherwise."""
    rng = process.rng
    watch_cache = WatchCacheConfig(
        history_changes=rng.choice((2, 8, 100)),
        page_objects=rng.choice((10, 2000)),
        bookmark_interval_s=rng.choice((1, 60)),
    )
    compaction_interval_s = 300 if process.world.theme.has_raft else rng.choice((2, 300))
    return replace(config, watch_cache=watch_cache, compaction_interval_s=compaction_interval_s)


class _AttributingServer(GrpcServer):
    """Tells the history whose request it serves, and the rules how much its cache knows."""

    async def serve_request(self, request: Request, caller: GrpcCaller) -> Response:
        host = next(value for name, value in caller.metadata if name == "x-remote-group")
        WRITER.set(Writer(host, request.verb, request.subresource, self._receive(request)))
        response = await super().serve_request(request, caller)
        process = current_process()
        share = process.world.routes[process.name].quality.broken_connections
        if share and request.verb not in ("get", "list") and process.rng.random() < share:
            raise DropConnection
        return response

    def open_watch(self, request: Request, caller: GrpcCaller) -> AbstractAsyncContextManager[OpenWatch]:
        self._receive(request)
        return super().open_watch(request, caller)

    def _receive(self, request: Request) -> Call | None:
        if NUMBER not in request.query:
            return None
        process = current_process()
        call = process.world.calls[int(request.query[NUMBER])]
        call.known = min(call.known, max(process.world.cores[process.name].cache.revision, process.start_revision))
        return call


class _TrustingAuthenticator:
    """Believes the headers of a front proxy, as the network has no TLS."""

    async def authenticate(self, credentials: RequestCredentials) -> User:
        values = [value for name, value in credentials.headers if name in ("x-remote-user", "x-remote-group")]
        return User(values[0], (*values[1:], "system:authenticated"))

    async def impersonate(self, intent: Attributes, credentials: RequestCredentials) -> Attributes:
        return intent


async def run_controllers(process: Process) -> None:
    """Run the controllers of the theme. Those that work on all kinds get only its kinds."""
    theme = process.world.theme
    kinds = [kind for kind in KINDS if kind.plural in theme.resources]
    chosen = [controller for controller in ALL if controller.name in theme.controllers]
    assert len(chosen) == len(theme.controllers), theme.controllers
    makers = [partial(make, kinds=kinds) if make.name in _CONTROLLERS_OF_ALL_KINDS else make for make in chosen]
    config = ControllersConfig(
        cluster_cidr="127.77.0.0/16",
        account_key=tokens.signing_key(),
        workers=theme.workers,
        timing=process.world.election_timing,
    )
    client, identity = connect(process, _CONTROLLERS_USER), _stand_for_election(process)
    await controllers.make_manager(
        config, client, clock=WallClock(), rng=process.rng, identity=identity, controllers=makers
    ).run()


async def run_scheduler(process: Process) -> None:
    client, identity = connect(process, "system:kube-scheduler"), _stand_for_election(process)
    scheduler = process.world.schedulers[process.name] = Scheduler(
        SchedulerConfig(bindings_max=process.world.theme.bindings_max, timing=process.world.election_timing),
        client,
        clock=WallClock(),
        rng=process.rng,
        identity=identity,
        compile_selector=compile_selector,
    )
    await scheduler.run()


async def run_storage(process: Process) -> None:
    client, identity = connect(process, _CONTROLLERS_USER), _stand_for_election(process)
    await StorageControllers("csi.sock", client, WallClock(), process.rng, identity).run()


async def run_operator(process: Process) -> None:
    process.lease = LEASES["operator"]
    process.identity = f"{process.name}_{process.host.starts // 4}"  # Most restarts take over their own Lease.
    await library.run_operator(process, connect(process, "operator", "system:masters"))


def _stand_for_election(process: Process) -> str:
    process.lease = LEASES[process.host.component]
    process.identity = f"{process.name}_{process.host.starts}"
    return _SimulatedIdentity(process.identity)


class _SimulatedIdentity(CandidateIdentity):
    """Asks the world instead of the kernel. On separate machines, every fourth start of a host follows a reboot."""

    def is_local(self, other: str) -> bool:
        host = current_process().host
        name, _, starts = other.partition("_")
        if host.world.shares_machine:
            return name in host.world.hosts
        return name == host.name and int(starts) // 4 == host.starts // 4

    def has_ended(self, other: str) -> bool:
        return self.is_local(other) and current_process().world.has_ended(other)
